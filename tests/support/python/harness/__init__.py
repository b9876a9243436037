"""The harness of all Python suites. tests/run puts it on the module search path.

server, replica_set   processes of Quire or MongoDB
s3, proxy             an object store, and a TCP proxy that injects faults
programs              pinned external programs, and ports that no other test can take
waiting               polling instead of fixed sleeps

The other modules hold credentials, workloads and checks that several suites share.
"""
