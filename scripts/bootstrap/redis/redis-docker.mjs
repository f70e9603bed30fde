/*
 * Starts Redis in a container, if a container engine is available. Testcontainers' reaper removes the container when
 * this process exits.
 */
import { checkServer } from './redis-facts.mjs';

const IMAGE = 'redis:8-alpine';

/** @returns {Promise<import('./redis-process.mjs').OwnServer>} */
export async function startInDocker() {
  // Imported lazily: the package exists only after `npm ci`, and takes a second to load.
  const { GenericContainer, Wait, getContainerRuntimeClient } = await import('testcontainers');
  await getContainerRuntimeClient();
  const container = await new GenericContainer(IMAGE)
    .withCommand(['redis-server', '--save', '', '--appendonly', 'no', '--databases', '64'])
    .withExposedPorts(6379)
    .withWaitStrategy(Wait.forLogMessage(/Ready to accept connections/))
    .withStartupTimeout(180_000)
    .start();
  const host = container.getHost();
  const port = container.getMappedPort(6379);
  const url = `redis://${host}:${port}/0`;
  const stop = async () => void (await container.stop());
  try {
    return {
      url,
      host,
      port,
      version: await checkServer(url),
      databases: Array.from({ length: 64 }, (_, i) => i),
      stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
}
