# The quired image plus a shell and mongosh, for tools that run them inside the container: Testcontainers for Java
# and Node.js, and health checks written for MongoDB's image. Build it with `make image-mongosh`.

FROM node:26-bookworm-slim AS mongosh
RUN npm install --global --ignore-scripts mongosh@2.14.4 \
    && npm cache clean --force \
    && ln -s mongosh /usr/local/bin/mongo

FROM quire
COPY --from=mongosh / /
# These tools copy in key files that only root can read.
USER 0:0
