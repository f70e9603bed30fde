/**
 * Serves the static files of the web console (src/console), which the build places next to this module. They and
 * the reference of the settings contain no data of the app, so they need no authentication.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { Router, type Request, type Response } from 'express';
import { settingReference } from '../setting-reference.ts';

/** Directory of the console's files. When running from source, as tests do, it points to the last build in `dist`. */
const FOLDER = join(
  import.meta.dirname.replace(/([\\/])src(?=[\\/]manager[\\/]api[\\/]operations$)/u, '$1dist'),
  'console',
);

const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
  "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

const FILES = {
  '/': 'index.html',
  '/console/main.js': 'main.js',
  '/console/style.css': 'style.css',
  '/console/icon.svg': 'icon.svg',
  '/console/settings.json': 'settings.json',
};

const contentOf = async (name: string): Promise<Buffer> =>
  name === 'settings.json' ? Buffer.from(JSON.stringify(settingReference())) : readFile(join(FOLDER, name));

const withCompressed = (plain: Buffer) => ({ plain, compressed: gzipSync(plain) });

export function consoleRoutes(): Router {
  const router = Router();
  for (const [path, name] of Object.entries(FILES)) {
    let content: ReturnType<typeof withCompressed> | undefined;
    router.get(path, async (request: Request, response: Response) => {
      const [requestPath = ''] = request.originalUrl.split('?');
      // If the console is mounted under a prefix, redirect `/prefix` to `/prefix/`. The page loads its assets and calls
      // the API by relative URLs, and without the slash the browser would resolve them outside the prefix.
      if (path === '/' && !requestPath.endsWith('/')) {
        response.redirect(308, `./${requestPath.slice(requestPath.lastIndexOf('/') + 1)}/`);
        return;
      }
      content ??= withCompressed(await contentOf(name));
      response.type(name).vary('Accept-Encoding').set('Content-Security-Policy', POLICY);
      if (request.acceptsEncodings('gzip') === false) response.send(content.plain);
      else response.set('Content-Encoding', 'gzip').send(content.compressed);
    });
  }
  return router;
}
