# The image of quired with a shell and mongosh in it, for tools that run them inside the container:
# testcontainers for Java and Node do, and health checks that were written for MongoDB's image.
# `make image-mongosh` builds it.

FROM node:22-bookworm-slim AS mongosh
RUN npm install --global --ignore-scripts mongosh@2.12.0 \
    && npm cache clean --force \
    && ln -s mongosh /usr/local/bin/mongo

FROM quire
COPY --from=mongosh / /
# Such tools copy key files in that only root may read.
USER 0:0
