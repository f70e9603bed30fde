# A celeriac worker, and the base for a project's own image: docs/run/deploying.md.
# --build-arg NODE_VERSION=... for another Node.js, 26 or later.
ARG NODE_VERSION=26

FROM node:${NODE_VERSION}-trixie-slim AS build
WORKDIR /build
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
COPY . .
# Extracts the package as npm would publish it, and keeps its runtime dependencies. tsx is for projects whose package.json
# names it but that do not install it here, as with a dev dependency or a mounted folder.
RUN npm run build \
  && tar --extract --file "$(npm pack --ignore-scripts --silent)" \
  && npm pkg set "dependencies.tsx=$(node -p 'require("./package.json").devDependencies.tsx')" \
  && npm pkg delete devDependencies.tsx \
  && npm prune --omit=dev --ignore-scripts \
  && find node_modules \( -name '*.map' -o -name '*.d.ts' -o -name '*.d.[cm]ts' \) -delete

FROM node:${NODE_VERSION}-trixie-slim
ENV NODE_ENV=production
# Without this limit, the C library keeps freed memory for each thread.
ENV MALLOC_ARENA_MAX=2
# Node.js 26 would let the young generation grow four times as large.
ENV NODE_OPTIONS=--max-semi-space-size=8
# Node.js searches /node_modules last, so tasks in any folder find celeriac, and a project's own copy takes precedence.
COPY --from=build /build/node_modules /node_modules
COPY --from=build /build/package /node_modules/celeriac
# The user node may install a project's packages in /app.
RUN ln -s /node_modules/celeriac/dist/cli/main.js /usr/local/bin/celeriac && install -d -o node -g node /app
ENV PATH=/app/node_modules/.bin:$PATH
WORKDIR /app
COPY scripts/images/package.json ./
COPY examples ./examples
# The user node, by numeric id, so that a cluster can verify that it is not root.
USER 1000:1000
# The port for health probes. Set CELERIAC_METRICS_PORT to serve metrics.
ENV CELERIAC_HEALTH_PORT=8080
EXPOSE 8080
# Checks liveness, not readiness, because restarting the container cannot fix a Redis outage.
HEALTHCHECK --interval=10s --timeout=3s --start-period=20s --retries=3 \
  CMD ["node", "-e", "fetch(`http://127.0.0.1:${process.env.CELERIAC_HEALTH_PORT}/livez`).then((r) => process.exit(Number(!r.ok)), () => process.exit(1))"]
# CELERY_APP names the task module.
CMD ["celeriac", "worker", "-l", "info"]
