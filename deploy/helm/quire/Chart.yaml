apiVersion: v2
name: quire
description: A replicated document database that is compatible with MongoDB 8.0
version: 1.0.0-rc.1
appVersion: 1.0.0-rc.1
