module client

go 1.27

require go.mongodb.org/mongo-driver/v2 v2.11.0
