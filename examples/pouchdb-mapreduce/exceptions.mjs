// Titles of tests, by the reason for which they do not pass.

/** These run, and are expected to fail. */
export const DIFFERENT = {
  'a row comes with its own record; a value {_id} does not link to another': ['Test joins', 'should work with a joined doc'],
  'groups have no sum of squares': ['Built in _stats reduce function'],
  'sums omit values that are not numbers, arrays included': [
    'Built in _stats reduce function should throw an error with a promise',
    'Built in _sum reduce function should throw an error with a promise',
    'Built in _sum reduce function with num arrays should throw an error',
    'Built in _sum can be used with lists of numbers',
  ],
  'rows of one topic with equal keys are in the order of emission, not of values': [
    'Testing multiple emissions (issue #14)',
    'should query correctly with skip/limit and multiple keys/values',
  ],
  'only the high end of a range can be excluded, also in descending order': ['Test opts.inclusive_end = false'],
  'several keys with group_level=0 are not an error': ['should return error when multi-key fetch & group=false'],
  'a cluster has at most 16 views with a function': ['many simultaneous persisted views'],
}

/** These do not run. */
export const NOT_APPLICABLE = {
  'a topic has one value: no conflicts or trees of revisions': [
    'Query result should include _conflicts',
    'Views should include _conflicts',
    'Map only documents with _conflicts (#1000)',
    '#242 conflicts at the root level',
    '#242 conflicts at the root+1 level',
    '#238 later non-winning revisions',
    '#238 later non-winning deleted revisions',
    '#238 query with conflicts',
  ],
  'no replication between databases': ['should query correctly after replicating and other ddoc'],
  'no attachments': [
    '#190 Query works with attachments=true',
    '#2858 Query works with attachments=true, binary=true 1',
    '#2858 Query works with attachments=true, binary=true 2',
  ],
  'no reduce functions in JavaScript': [
    'If reduce function returns 0, resulting value should not be null',
    'If reduce function returns 0',
    'should handle user errors in reduce functions',
    'should handle reduce returning undefined',
    'should properly query custom reduce functions',
  ],
  'indexes follow writes without a query': ['should query correctly with stale update_after'],
  'reaches no view, so it would test only the shim': [
    'should throw a 404 when no funcs found in ddoc (#181)',
    'Returns ok for viewCleanup on empty db',
    'Returns ok for viewCleanup on empty db, callback style',
    'Query non existing view returns error',
    'should error with a callback',
    'should handle user errors in design doc names',
    'Testing skip with allDocs',
  ],
  "needs PouchDB's own process or files": ['with a closure', '#239 test memdown db', '#239 test prefixed db', 'destroy using prototype'],
}
