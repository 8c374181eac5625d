// For all JavaScript of the repository; `make lint-js` runs it from there.
import js from '@eslint/js';
import globals from 'globals';

export default [
	js.configs.recommended,
	{rules: {'eqeqeq': 'error', 'no-var': 'error'}},
	{files: ['**/*.mjs'], languageOptions: {globals: globals.node}},
	{files: ['internal/console/**', 'e2e/testdata/console/**'], languageOptions: {globals: globals.browser}},
];
