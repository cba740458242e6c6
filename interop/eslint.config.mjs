// Paths are relative to the root of the repository, where .ci/lint-scripts runs ESLint.

import js from '@eslint/js'
import globals from 'globals'

export default [
  { ignores: ['**/.venv', '**/.conda'] },
  js.configs.recommended,
  { files: ['{clients,examples,interop}/**'], ignores: ['examples/secured/web/**'], languageOptions: { globals: globals.node } },
  { files: ['examples/{lamps,secured/web}/**', 'interop/{console,live,sync}/**', 'clients/js/**', 'node/console/**'], languageOptions: { globals: globals.browser } },
]
