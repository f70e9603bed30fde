/** Fills the database with realistic bank customers, including data errors. Every run generates the same rows. */
import { base, el, en, Faker, ja, uk } from '@faker-js/faker';
import { sql } from './customers.ts';

const ROWS = 5000;

const fakerOf = (...locale: (typeof en)[]): Faker => new Faker({ locale: [...locale, en, base], seed: 7 });
const faker = fakerOf();
const abroad = [fakerOf(el), fakerOf(ja), fakerOf(uk)];

/** Usually returns the value, but occasionally an empty or a faulty one. */
const mostly = (value: string, ...faults: string[]): string =>
  faker.number.float() < 0.97 ? value : faker.helpers.arrayElement(['', ...faults]);

const day = (date: Date): string => date.toISOString().slice(0, 10);
const reversed = (date: string): string => date.split('-').reverse().join('/');

const customers = Array.from({ length: ROWS }, (_, index) => {
  const { person } = faker.number.float() < 0.8 ? faker : faker.helpers.arrayElement(abroad);
  const birthDate = day(faker.date.birthdate({ refDate: '2026-01-01' }));
  const openedOn = day(faker.date.past({ years: 20, refDate: '2026-01-01' }));
  const email = faker.internet.email();
  const phone = faker.phone.number({ style: 'international' });
  const limit = faker.finance.amount({ max: 20_000 });
  return {
    // Some were entered twice.
    customer_id: `C${String(faker.number.float() < 0.99 ? index : index - 1).padStart(5, '0')}`,
    name: mostly(person.fullName(), '???'),
    birth_date: mostly(birthDate, reversed(birthDate), 'unknown'),
    email: mostly(email, email.replace('@', ' at ')),
    phone: mostly(phone, phone.slice(2)),
    country: mostly(faker.helpers.arrayElement(['GR', 'JP', 'UA', 'US']), 'Greece', 'us'),
    status: mostly(faker.helpers.arrayElement(['open', 'closed', 'blocked']), 'opne', 'Closed'),
    opened_on: mostly(openedOn, reversed(openedOn)),
    credit_limit: mostly(limit, limit.replace('.', ','), '٥٠٠', 'none'),
  };
});

// Use a separate schema, because this may be your own database.
await sql`create schema if not exists celeriac_example`;
await sql`drop table if exists celeriac_example.customers, celeriac_example.rules`;
await sql`
  create table celeriac_example.customers (
    customer_id text, name text, birth_date text, email text, phone text, country text, status text, opened_on text,
    credit_limit text)`;
await sql`
  create table celeriac_example.rules (
    version_id text, attribute text, rules jsonb, primary key (version_id, attribute))`;
await sql`insert into celeriac_example.customers ${sql(customers)}`;
await sql.end();
console.log(`${ROWS} customers are in the database`);
