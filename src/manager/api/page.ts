/** Serves Swagger UI at `/docs`. The build copies its files next to this module (scripts/build/main.mjs). */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import express, { Router, type Request, type Response } from 'express';

const FILES = join(import.meta.dirname, 'swagger-ui');

const HTML = `<!doctype html>
<html lang="en">
<head><meta charset="utf-8"><title>celeriac job manager</title><link rel="stylesheet" href="docs/swagger-ui.css"></head>
<body><div id="page"></div><script src="docs/swagger-ui-bundle.js"></script><script src="docs/start.js"></script></body>
</html>
`;

/** Only the browser knows a proxy's prefix, so the script replaces the server that the document names. */
const startScript = (root: string): string => `const servers = [{ url: new URL('${root}', location.href).href }];
const updateJsonSpec = (update) => (spec) => update({ ...spec, servers });
const plugins = [() => ({ statePlugins: { spec: { wrapActions: { updateJsonSpec } } } })];
SwaggerUIBundle({ url: 'openapi.json', dom_id: '#page', validatorUrl: null, plugins });
`;

/** @param root - the manager's root, relative to the page */
export function pageRoutes(root: string): Router {
  const start = startScript(root);
  const router = Router();
  router.get('/docs', (request: Request, response: Response) => {
    // Redirect `/docs/` to `/docs`. The page refers to its assets as `docs/...`, which the browser would resolve to
    // `/docs/docs/...` after a trailing slash.
    if (request.path.endsWith('/')) response.redirect(308, '../docs');
    else if (existsSync(FILES)) response.type('html').send(HTML);
    else
      response
        .type('text')
        .send('This page requires a build (npm run build). The OpenAPI document is at openapi.json.\n');
  });
  router.get('/docs/start.js', (_request: Request, response: Response) => void response.type('js').send(start));
  router.use('/docs', express.static(FILES, { index: false, fallthrough: true }));
  return router;
}
