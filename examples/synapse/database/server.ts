/** A PostgreSQL that needs no installation. To use yours: CELERIAC_DATABASE_URL=postgres://... */
import { PGlite } from '@electric-sql/pglite';
import { PGLiteSocketServer } from '@electric-sql/pglite-socket';

const db = await PGlite.create();
const server = new PGLiteSocketServer({ db, port: 0 });
await server.start();
console.log(`PostgreSQL is ready at postgres://postgres:postgres@${server.getServerConn()}/postgres`);
