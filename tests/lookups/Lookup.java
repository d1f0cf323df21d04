import java.net.InetAddress;

/** Prints the seconds that the JVM takes for a name, and the addresses. */
public class Lookup {
    public static void main(String[] arguments) throws Exception {
        long start = System.nanoTime();
        try {
            for (InetAddress address : InetAddress.getAllByName(arguments[0])) {
                System.out.println("Address: " + address.getHostAddress());
            }
        } finally {
            System.out.println("seconds " + (System.nanoTime() - start) / 1e9);
        }
    }
}
