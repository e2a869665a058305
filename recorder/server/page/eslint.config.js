// typescript-eslint needs the compiler's JavaScript interface, which TypeScript 7 lacks. So in package.json, `typescript` is version 6,
// and `@typescript/native` provides `tsc`.
import { defineConfig } from "eslint/config";
import tseslint from "typescript-eslint";

export default defineConfig(tseslint.configs.strict, tseslint.configs.stylistic);
