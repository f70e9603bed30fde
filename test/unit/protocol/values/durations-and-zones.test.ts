import { describe, expect, test } from '@jest/globals';
import { acceptSet, decodePayload, encodePayload } from '../../../../src/protocol/serializers/serializers.ts';
import { Duration, TimeZone } from '../../../../src/protocol/values/durations-and-zones.ts';

describe.each(['json', 'msgpack', 'yaml'])('the %s serializer', (serializer) => {
  function roundTrip(value: unknown): unknown {
    const { data, contentType, contentEncoding } = encodePayload(value, serializer);
    return decodePayload(data, contentType, contentEncoding, acceptSet([serializer]));
  }

  test('writes a Duration as its number of seconds', () => {
    const durations = [new Duration(1, 2, 500_000), new Duration(0, -90), new Duration()];
    expect(roundTrip(durations)).toEqual([86_402.5, -90, 0]);
  });

  test('writes a TimeZone as its name, or as its offset in seconds', () => {
    const zones = [new TimeZone('Europe/Berlin'), new TimeZone(-18_000), new TimeZone(0)];
    expect(roundTrip(zones)).toEqual(['Europe/Berlin', -18_000, 0]);
  });
});
