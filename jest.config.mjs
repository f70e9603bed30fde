const transform = {
  '^.+\\.ts$': [
    '@swc/jest',
    { jsc: { parser: { syntax: 'typescript' }, target: 'es2022' }, module: { type: 'es6' }, sourceMaps: 'inline' },
  ],
};
const project = (name, extra = {}) => ({
  displayName: name,
  rootDir: import.meta.dirname,
  testMatch: [`<rootDir>/test/${name}/**/*.test.ts`],
  testEnvironment: '<rootDir>/test/support/environment.mjs',
  extensionsToTreatAsEsm: ['.ts'],
  transform,
  moduleNameMapper: { '^@exodus/bytes/': '<rootDir>/test/support/encoding.cjs' },
  modulePathIgnorePatterns: ['<rootDir>/.cache/', '<rootDir>/dist/package.json'],
  ...extra,
});

export default {
  projects: [project('unit'), project('golden'), project('integration'), project('interop'), project('compat')],
  testSequencer: '<rootDir>/scripts/test/durations.mjs',
  // Jest keeps the modules of each test file. With such a heap, a collection blocks a worker under test for seconds.
  workerIdleMemoryLimit: '400MB',
  coverageProvider: 'v8',
  // Only what hangs takes so long: a test may wait several times for as long as test/support/until.ts allows.
  testTimeout: 300_000,
};
