// Titles of tests, by the reason for which they do not pass.

/** These run, and are expected to fail. */
export const DIFFERENT = {
  'a row comes with its own record; a value {_id} does not link to another': ['Test joins', 'should work with a joined doc'],
  'groups have no sum of squares': ['Built in _stats reduce function'],
  'arrays are counted, but not added by element': [
    'Built in _stats reduce function can be used with lists of numbers',
    'Built in _sum can be used with lists of numbers',
  ],
  'values that are not numbers are counted, and are not an error': [
    'Built in _stats reduce function should throw an error when confronted with strings',
    'Built in _stats reduce function should throw an error when confronted with a mix of numbers and arrays',
    'Built in _stats reduce function should throw an error when confronted with arrays of inconsistent length',
    'Built in _sum reduce function should throw an error with a promise',
    'Built in _sum reduce function with num arrays should throw an error',
  ],
  'rows of one topic with equal keys are in the order of emission, not of values': [
    'Testing multiple emissions (issue #14)',
    'should query correctly with skip/limit and multiple keys/values',
  ],
  'only the high end of a range can be excluded, also in descending order': ['Test opts.inclusive_end = false'],
  'several keys with group_level=0 are not an error': ['should return error when multi-key fetch & group=false'],
}

/** These run, and count as different even if they pass. */
export const DIFFERENT_BY_TIMING = {
  'a cluster has at most 16 views with a function; passes if 4 of the 20 are deleted in time': ['many simultaneous persisted views'],
  'a stale row comes with its record, even if that was deleted since; passes if the index keeps up': ['should query correctly when stale'],
}

/** These do not run. */
export const NOT_APPLICABLE = {
  'a function receives the winning revision, without _conflicts': [
    'Query result should include _conflicts',
    'Views should include _conflicts',
    'Map only documents with _conflicts (#1000)',
  ],
  'rows and their records contain no attachments': [
    '#190 Query works with attachments=true',
    '#2858 Query works with attachments=true, binary=true 1',
    '#2858 Query works with attachments=true, binary=true 2',
  ],
  'there are no reduce functions in JavaScript': [
    'If reduce function returns 0, resulting value should not be null',
    'If reduce function returns 0',
    'Test view querying with custom reduce function',
    'should handle user errors in reduce functions',
    'should handle reduce returning undefined',
    'should properly query custom reduce functions',
  ],
  'a view names no reduce function, so there is no name to parse': [
    '#6364 Recognize built in reduce functions with trailing garbage',
    'Starts with _ but not a built in reduce function should throw',
  ],
  'replicating a design document does not define its views': ['should query correctly after replicating and other ddoc'],
  'expects an index to stay empty until the first query; indexes follow writes by themselves': [
    'should query correctly with stale update_after',
  ],
  'Banyan has no skip to validate': ['Test view querying with invalid skip option and reduce'],
  'reaches no view, so it would test only the shim': [
    'Returns ok for viewCleanup on empty db',
    'Returns ok for viewCleanup on empty db, callback style',
    'Testing skip with allDocs',
  ],
  'a function runs on the server, without the variables of the client': ['with a closure'],
  "tests PouchDB's storage": ['#239 test memdown db', '#239 test prefixed db'],
}
