package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

func thing(id string) bson.D {
	return bson.D{{Key: "_id", Value: id}}
}

func run(ctx context.Context, uri string) (err error) {
	client, err := mongo.Connect(options.Client().ApplyURI(uri))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Disconnect(ctx)) }()
	things := client.Database("anywhere").Collection("things")
	if _, err := things.InsertOne(ctx, thing("first")); err != nil {
		return err
	}
	stream, err := things.Watch(ctx, mongo.Pipeline{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stream.Close(ctx)) }()
	session, err := client.StartSession()
	if err != nil {
		return err
	}
	defer session.EndSession(ctx)
	_, err = session.WithTransaction(ctx, func(ctx context.Context) (any, error) {
		return things.InsertOne(ctx, thing("second"))
	})
	if err != nil {
		return err
	}
	if !stream.Next(ctx) {
		return stream.Err()
	}
	fmt.Println(stream.Current.Lookup("documentKey", "_id").StringValue())
	return nil
}

func main() {
	if err := run(context.Background(), os.Args[1]); err != nil {
		log.Fatal(err)
	}
}
