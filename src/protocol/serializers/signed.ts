/**
 * The serializer for signed messages. It wraps the output of another serializer with the sender's signature, which the
 * receiver verifies with the sender's certificate. Counterpart: celery/security/serialization.py and certificate.py,
 * 5.7.0.
 */
import { constants, sign, verify, type KeyObject, type X509Certificate } from 'node:crypto';
import { ConfigError, DecodeError } from '../../errors.ts';
import { decodeBase64 } from '../values/bytes.ts';
import type { CustomSerializer } from './own-serializers.ts';
import { acceptSet, decodePayload, encodePayload } from './serializers.ts';

export interface SigningOptions {
  readonly key: KeyObject;
  readonly certificate: X509Certificate;
  /** The certificates of all senders whose messages are accepted. */
  readonly certificates: readonly X509Certificate[];
  /** The digest algorithm, under its Python name, such as `sha256` or `SHA3_256`. */
  readonly digest: string;
  /** The serializer that encodes the payload before it is signed. */
  readonly serializer: string;
}

const SEPARATOR = Buffer.from([0, 1]);
const PADDING = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_MAX_SIGN } as const;

/** @throws ConfigError if a certificate is expired or not RSA, or the key does not match its certificate */
export function signingSerializer({
  key,
  certificate,
  certificates,
  digest,
  serializer,
}: SigningOptions): CustomSerializer {
  const algorithm = digest.toLowerCase().replace('_', '-');
  const known = new Map<string, X509Certificate>();
  for (const each of certificates) {
    const id = signerId(each);
    if (each.publicKey.asymmetricKeyType !== 'rsa') throw new ConfigError(`the certificate of "${id}" is not RSA`);
    if (hasExpired(each)) throw new ConfigError(`the certificate of "${id}" has expired (${each.validTo})`);
    known.set(id, each);
  }
  if (!certificate.checkPrivateKey(key)) throw new ConfigError('the security key does not match the certificate');
  const signer = Buffer.from(signerId(certificate)).toString('base64');
  const accept = acceptSet(['json', 'msgpack', 'yaml', 'text', 'raw']);

  return {
    contentType: 'application/data',
    contentEncoding: 'utf-8',
    encode: (value) => {
      const { data, contentType, contentEncoding } = encodePayload(value, serializer);
      const body = Buffer.from(data as string);
      const signature = sign(algorithm, body, { key, ...PADDING }).toString('base64');
      const fields = [signer, signature, contentType, contentEncoding].flatMap((text) => [
        Buffer.from(text),
        SEPARATOR,
      ]);
      return Buffer.concat([...fields, body]).toString('base64');
    },
    decode: (data) => {
      const [encodedSigner, signature, contentType, contentEncoding, body] = fieldsOf(decodeBase64(String(data)));
      const id = decodeBase64(encodedSigner.toString()).toString();
      const sender = known.get(id);
      if (sender === undefined)
        throw new DecodeError(`signed by "${id.slice(0, 200)}", whose certificate is not in the store`);
      if (hasExpired(sender)) throw new DecodeError(`signed by "${id}", whose certificate has expired`);
      const isGenuine = verify(
        algorithm,
        body,
        { key: sender.publicKey, ...PADDING },
        decodeBase64(signature.toString()),
      );
      if (!isGenuine) throw new DecodeError(`the signature does not match the certificate of "${id}"`);
      return decodePayload(body, contentType.toString(), contentEncoding.toString(), accept);
    },
  };
}

type Fields = [signer: Buffer, signature: Buffer, contentType: Buffer, contentEncoding: Buffer, body: Buffer];

function fieldsOf(packed: Buffer): Fields {
  const fields: Buffer[] = [];
  let start = 0;
  while (fields.length < 4) {
    const end = packed.indexOf(SEPARATOR, start);
    if (end === -1) throw new DecodeError('the message is not signed');
    fields.push(packed.subarray(start, end));
    start = end + SEPARATOR.length;
  }
  return [...fields, packed.subarray(start)] as Fields;
}

const hasExpired = ({ validTo }: X509Certificate): boolean => Date.parse(validTo) <= Date.now();

/** Returns the signer id of a certificate: the values of the issuer's name, followed by the serial number. */
function signerId({ issuer, serialNumber }: X509Certificate): string {
  // Node.js formats `issuer` as `KEY=value` pairs, one per line, or several on a line joined by ` + `. Extract only the
  // values. A plus sign inside a value is escaped with a backslash, so it does not end the value.
  const values = [...issuer.matchAll(/=((?:\\.|[^\\\n])*?)(?: \+ |\n|$)/gsu)].map(([, value = '']) => unescaped(value));
  return `${values.join(' ')} ${BigInt(`0x${serialNumber}`)}`;
}

/**
 * Reverses OpenSSL's escaping of names: a backslash before special characters, and hex codes for control characters.
 */
function unescaped(value: string): string {
  return value.replace(/\\([0-9A-F]{2}|.)/gsu, (_, of: string) =>
    of.length === 2 ? String.fromCharCode(Number.parseInt(of, 16)) : of,
  );
}
