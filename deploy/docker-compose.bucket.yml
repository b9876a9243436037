# Adds SeaweedFS to the replica set of docker-compose.yml. One bucket holds the table files, and a second one the
# backup. Create deploy/.env as that file describes, then add a secret for S3 and start the set:
#
#     echo "QUIRE_S3_SECRET=$(openssl rand -hex 16)" >> deploy/.env
#     docker compose -f deploy/docker-compose.yml -f deploy/docker-compose.bucket.yml up -d
#
# This setup is for evaluation: one volume holds both the only copy of cold data and its backup. For production, see
# docs/src/operations/object-storage.md.

x-credentials: &credentials
  AWS_ACCESS_KEY_ID: quire
  AWS_SECRET_ACCESS_KEY: ${QUIRE_S3_SECRET:?set the S3 secret; see the top of docker-compose.bucket.yml}

x-member: &member
  environment:
    <<: *credentials
    AWS_ENDPOINT_URL: http://seaweedfs:8333
    QUIRE_STORAGE_BUCKET_URL: s3://tables/rs0
    QUIRE_STORAGE_BUCKET_CACHE_GB: ${QUIRE_CACHE_GB:-1}
    QUIRE_BACKUP_URL: s3://backup/rs0
  depends_on:
    create-buckets:
      condition: service_completed_successfully

services:
  quire1: *member
  quire2: *member
  quire3: *member

  seaweedfs:
    # Earlier versions do not enforce conditional writes.
    image: &seaweedfs chrislusf/seaweedfs:4.18
    # The image's own entry point preallocates volumes.
    entrypoint: [weed]
    # The master, the filer and the volume server do not authenticate clients, so they listen on the loopback interface.
    command: >-
      -logtostderr server -dir=/data -ip=127.0.0.1 -s3 -s3.ip.bind=0.0.0.0 -s3.port.iceberg=0
      -master.peers=none -master.telemetry=false -master.volumeSizeLimitMB=1024 -volume.max=1000
      -volume.preStopSeconds=0
    environment: *credentials
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8333/healthz"]
      interval: 2s
      start_period: 2m
    restart: unless-stopped
    volumes: ["seaweedfs:/data"]

  create-buckets:
    image: *seaweedfs
    network_mode: service:seaweedfs
    entrypoint: [sh, -c]
    # By default, SeaweedFS acknowledges an upload without syncing it.
    command:
      - |
        weed -logtostderr shell -master=127.0.0.1:9333 -filer=127.0.0.1:8888 <<END
        fs.configure -locationPrefix=/buckets/ -fsync -apply
        s3.bucket.create -name tables
        s3.bucket.create -name backup
        END
    depends_on:
      seaweedfs:
        condition: service_healthy

volumes:
  seaweedfs:
