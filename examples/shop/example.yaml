about: orders in PostgreSQL, sent through an outbox, and paid, shipped and confirmed once even if processes die
start:
  database: node ../../scripts/example/postgresql.mjs
  carrier: node carrier.ts
  relay: node relay.ts
  worker: celeriac -A tasks.ts worker -l info -n shop@%h -B -Q payments,shipping,mails,analytics,bulk -c 40 --queue-concurrency bulk=2
  manager: celeriac -A tasks.ts manager --port 0 --open-access
show: node show.ts
