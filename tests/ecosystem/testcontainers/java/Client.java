import com.mongodb.client.MongoClients;
import org.bson.Document;
import org.testcontainers.mongodb.MongoDBContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts the image that is named, as a replica set if a word follows, and commits a transaction there. */
public class Client {
    public static void main(String[] words) {
        var image = DockerImageName.parse(words[0]).asCompatibleSubstituteFor("mongo");
        try (var container = new MongoDBContainer(image)) {
            if (words.length > 1) {
                container.withReplicaSet();
            }
            container.start();
            try (var client = MongoClients.create(container.getConnectionString());
                    var session = client.startSession()) {
                var things = client.getDatabase("test").getCollection("things");
                session.withTransaction(() -> things.insertOne(session, new Document()));
                System.out.println(things.countDocuments() + " committed");
            }
        }
    }
}
