CREATE SCHEMA IF NOT EXISTS celeriac_shop;

CREATE TABLE IF NOT EXISTS outbox (
  id bigserial PRIMARY KEY,
  call text NOT NULL,
  send_at timestamptz NOT NULL DEFAULT now(),
  error text
);

CREATE TABLE IF NOT EXISTS orders (
  id integer GENERATED ALWAYS AS IDENTITY (START 10481) PRIMARY KEY,
  store text NOT NULL,
  email text NOT NULL,
  article text NOT NULL,
  total numeric(10, 2) NOT NULL,
  review_task_id text
);

-- A task may run twice. These primary keys let it take effect once.
CREATE TABLE IF NOT EXISTS payments (order_id integer PRIMARY KEY REFERENCES orders, amount numeric(10, 2) NOT NULL);
CREATE TABLE IF NOT EXISTS refunds (order_id integer PRIMARY KEY REFERENCES orders);
CREATE TABLE IF NOT EXISTS shipments (order_id integer PRIMARY KEY REFERENCES orders, tracking text NOT NULL);
CREATE TABLE IF NOT EXISTS mails (order_id integer REFERENCES orders, subject text, PRIMARY KEY (order_id, subject));
CREATE TABLE IF NOT EXISTS sales (
  order_id integer PRIMARY KEY REFERENCES orders,
  sold_at timestamptz NOT NULL,
  recorded_at timestamptz NOT NULL DEFAULT now()
);
