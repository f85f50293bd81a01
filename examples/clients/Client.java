// A client of the HTTP store that `hearsay init` writes: java Client.java HOST:PORT
// It works on many calls at once, so use it with ProgramClient(..., shared=True).

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.ConnectException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.concurrent.Executors;
import java.util.regex.Pattern;

public class Client {
    static final HttpClient HTTP =
            HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    static String address;

    public static void main(String[] arguments) throws Exception {
        address = arguments[0];
        // The first request loads many classes, which is slow. Do that before the first call.
        answer("{\"id\":0,\"f\":\"read\",\"key\":\"warm-up\"}");
        System.out.println("{\"type\":\"ready\"}");

        // A pool of a fixed size would make calls wait for each other, and hide races.
        var threads = Executors.newCachedThreadPool();
        var input = new BufferedReader(new InputStreamReader(System.in));
        // println writes and flushes a whole line at once, so answers never mix.
        input.lines().forEach(call -> threads.execute(() -> System.out.println(answer(call))));
        System.exit(0);
    }

    static String answer(String call) {
        String start = "{\"id\":" + field(call, "id") + ",\"type\":";
        try {
            return start + "\"ok\",\"values\":[" + execute(call) + "]}";
        } catch (IOException | InterruptedException error) {
            // Only a refused connection proves that the store never saw the request.
            String type = error instanceof ConnectException ? "fail" : "info";
            String reason = error.toString().replaceAll("[^\\w .:]", " ");
            return start + "\"" + type + "\",\"reason\":\"" + reason + "\"}";
        }
    }

    static String execute(String call) throws IOException, InterruptedException {
        String key = field(call, "key");
        switch (field(call, "f")) {
            case "read":
                return field(request("GET", key, ""), "value");
            case "write":
                request("PUT", key, "{\"value\":" + field(call, "value") + "}");
                return "";
            case "cas":
                String body = "{\"expected\":%s,\"value\":%s}"
                        .formatted(field(call, "expected"), field(call, "replacement"));
                return field(request("POST", key + "/cas", body), "previous");
            default:
                throw new IOException("unknown call " + field(call, "f"));
        }
    }

    static String request(String method, String path, String body)
            throws IOException, InterruptedException {
        var request = HttpRequest.newBuilder(URI.create("http://" + address + "/kv/" + path))
                .method(method, HttpRequest.BodyPublishers.ofString(body));
        var response = HTTP.send(request.build(), HttpResponse.BodyHandlers.ofString());
        if (method.equals("GET") && response.statusCode() == 404) return "{\"value\":null}";
        if (response.statusCode() != 200) throw new IOException("HTTP " + response.statusCode());
        return response.body();
    }

    // This reads one field of a flat JSON object. Use a JSON library in a real client.
    static String field(String json, String name) {
        var pattern = Pattern.compile("\"" + name + "\": ?\"?([^\",}]*)");
        return pattern.matcher(json).results().findFirst().orElseThrow().group(1);
    }
}
