/**
 * Lists the facts that need the running package: exports, the defaults, names and variables of settings, and the codes of
 * errors. Started by list.mjs with a clean environment: node live.mjs <checkout> <settings as JSON>. Opens no connection.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const [root, given] = process.argv.slice(2);
const settings = JSON.parse(given);
const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const facts = [];
const modules = {};
for (const [name, target] of Object.entries(exports)) {
  const entry = `celeriac${name.slice(1)}`;
  facts.push([`entry ${entry}`, 'same', 'can be imported']);
  if (typeof target === 'string') continue;
  modules[entry] = await import(pathToFileURL(join(root, target.default)));
  for (const [key, value] of Object.entries(modules[entry]))
    if (key !== 'module.exports') facts.push([`value ${entry} ${key}`, 'same', typeof value]);
}
const { Celeriac, CeleriacError, signals } = modules.celeriac;
for (const name of Object.keys(signals)) facts.push([`signal ${name}`, 'same', 'signal']);

for (const [name, value] of Object.entries(modules.celeriac)) {
  if (typeof value !== 'function' || !(value.prototype instanceof CeleriacError)) continue;
  let code = '(made by the package only)';
  for (const args of [['x'], ['x', 'x'], ['x', []], [{}, 'x']])
    try {
      ({ code } = new value(...args));
      break;
    } catch {
      // This constructor needs other arguments.
    }
  facts.push([`error ${name}`, 'same', String(code)]);
}

const text = (value) => JSON.stringify(value, (_key, at) => (typeof at === 'bigint' ? `${at}n` : at)) ?? 'undefined';
const configOf = (explicit, env) => {
  const app = new Celeriac('surface', explicit);
  app.configure({ env: env ?? {} });
  return app.config;
};
const defaults = configOf({});
for (const { snake, camel, variable } of settings) {
  if (!(camel in defaults)) {
    facts.push([`setting ${snake}`, 'same', 'documented, but unknown']);
    continue;
  }
  facts.push(
    [`setting ${snake}`, 'same', `also ${camel}`],
    [`setting ${snake} default`, 'same', text(defaults[camel])],
  );
  for (const name of [snake, camel])
    try {
      configOf({ [name]: defaults[camel] });
    } catch (error) {
      facts.push([`setting ${snake} refuses its own default as ${name}`, 'same', error.message]);
    }
  // Most settings reject this text, and the others accept it. Either shows that the variable is read.
  let isRead;
  try {
    isRead = text(configOf({}, { [variable]: 'surface-probe' })[camel]) !== text(defaults[camel]);
  } catch (error) {
    isRead = error.message.includes(variable) || error.message.includes(snake) || error.message.includes(camel);
  }
  facts.push([`setting ${snake} variable`, 'same', isRead ? variable : `${variable}, without effect`]);
}
for (const camel of Object.keys(defaults))
  if (camel !== 'warnings' && !settings.some((setting) => setting.camel === camel))
    facts.push([`setting ${camel}`, 'same', 'not documented']);
// Read before the defaults of broker and result backend (docs/settings.md).
const host = { REDIS_HOST: 'somewhere' };
const urls = {
  REDIS_URL: [{ REDIS_URL: 'redis://elsewhere/5' }, 'brokerUrl', 'elsewhere'],
  REDIS_BACKEND_URL: [{ REDIS_BACKEND_URL: 'redis://elsewhere/5' }, 'resultBackend', 'elsewhere'],
  REDIS_HOST: [host, 'brokerUrl', 'somewhere'],
  REDIS_PORT: [{ ...host, REDIS_PORT: '6390' }, 'brokerUrl', '6390'],
  REDIS_DB: [{ ...host, REDIS_DB: '7' }, 'brokerUrl', '/7'],
  REDIS_USERNAME: [{ ...host, REDIS_USERNAME: 'someone', REDIS_PASSWORD: 'word' }, 'brokerUrl', 'someone'],
  REDIS_PASSWORD: [{ ...host, REDIS_PASSWORD: 'word' }, 'brokerUrl', 'word'],
};
for (const [name, [env, camel, sign]] of Object.entries(urls))
  facts.push([`variable ${name}`, 'same', text(configOf({}, env)[camel]).includes(sign) ? 'is read' : 'has no effect']);
process.stdout.write(JSON.stringify(facts));
