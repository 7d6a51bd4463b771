const js = require("@eslint/js");
const globals = require("globals");

const page = "crates/tools/console/src/**";

module.exports = [
  js.configs.recommended,
  { files: [`${page}/*.js`], languageOptions: { globals: globals.browser } },
  { ignores: [page], languageOptions: { globals: globals.node } },
  // A browser test also contains functions that run in the page.
  { files: ["**/tests/**/*.{js,mjs,cjs}"], languageOptions: { globals: globals.browser } },
];
