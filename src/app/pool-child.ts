/** Entry point of a pool's processes and threads. The build writes it to dist/worker/pool/child/child-main.js. */
import { serveWorker } from '../worker/pool/child/child-main.ts';
import { FEATURES } from './app.ts';
import { openApp } from './open-app.ts';

serveWorker({ openApp, features: FEATURES });
