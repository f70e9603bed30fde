# The built checkout with this example's packages, for compose.yaml. The context is the root of the checkout.
# A project of your own starts from the much smaller image in docs/run/deploying.md.
FROM node:26-trixie-slim
WORKDIR /app
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
COPY . .
RUN npm run build && ln -s /app/dist/cli/main.js /usr/local/bin/celeriac
WORKDIR /app/examples/matchbot
# A new volume gets the owner of the folder that it is mounted on.
RUN npm ci --ignore-scripts && install -d -o node -g node /data /app/.cache/models
ENV PATH=/app/examples/matchbot/node_modules/.bin:$PATH
USER 1000:1000
