/** Settings for signed messages. */

import { nullable, text } from '../kinds.ts';
import { row } from '../row.ts';

const file = nullable(text);

export const SECURITY = {
  security_key: row(file, null, 'File with the private RSA key that signs outgoing messages.'),
  security_key_password: row(file, null, 'Password for security_key.'),
  security_certificate: row(file, null, 'File with the certificate for security_key.'),
  security_cert_store: row(file, null, 'Folder or glob pattern with the certificates of all trusted senders.'),
  security_digest: row(text, 'sha256', 'Hash function of the signatures.'),
} as const;
