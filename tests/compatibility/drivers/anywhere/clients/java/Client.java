import com.mongodb.client.MongoClients;
import org.bson.Document;

class Client {
    public static void main(String[] arguments) {
        try (var client = MongoClients.create(arguments[0])) {
            var things = client.getDatabase("anywhere").getCollection("things");
            things.insertOne(new Document("_id", "first"));
            try (var stream = things.watch().cursor(); var session = client.startSession()) {
                session.withTransaction(
                        () -> things.insertOne(session, new Document("_id", "second")));
                System.out.println(stream.next().getDocumentKey().getString("_id").getValue());
            }
        }
    }
}
