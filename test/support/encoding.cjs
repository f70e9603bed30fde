// Jest cannot require an ES module, so jest.config.mjs maps @exodus/bytes to this file, and environment.mjs imports it.
module.exports = globalThis[Symbol.for('@exodus/bytes')];
