// Mines in a contest: java Miner.java HOST PORT CODE
import java.io.*;
import java.math.BigInteger;
import java.net.Socket;
import java.security.MessageDigest;
import java.util.Scanner;
import java.util.concurrent.LinkedBlockingQueue;

public class Miner {
    static long nonce = 0;

    public static void main(String[] words) throws Exception {
        double rest = words.length > 3 ? Double.parseDouble(words[3]) : 0; // between two tries
        while (true) {
            try (Socket server = new Socket(words[0], Integer.parseInt(words[1]))) {
                play(server, words[2], rest);
            } catch (IOException error) {
                System.out.println(error.getMessage() + "; trying again in 2 s");
                Thread.sleep(2000);
            }
        }
    }

    static void play(Socket server, String code, double rest) throws Exception {
        var input = new Scanner(server.getInputStream());
        var lines = new LinkedBlockingQueue<String>();
        new Thread(() -> { // reads lines while this thread searches
            while (input.hasNextLine()) lines.add(input.nextLine());
            lines.add("");
        }).start();
        server.getOutputStream().write(("HELLO " + code + "\n").getBytes());
        MessageDigest sha256 = MessageDigest.getInstance("SHA-256");
        String name = null;
        String[] work = null; // WORK, the first word of a block, and the number of zero bits
        while (true) {
            while (work == null || !lines.isEmpty()) { // without work, wait for the next line
                String line = lines.take();
                if (line.isEmpty()) throw new IOException("the contest has ended the connection");
                System.out.println("< " + line);
                if (line.startsWith("NO") && name == null) System.exit(1); // HELLO was refused
                if (line.startsWith("OK task")) name = line.split(" ")[3];
                if (line.startsWith("WORK")) work = line.split(" ");
                if (line.startsWith("NO pause") || line.startsWith("NO end")) work = null;
            }
            String text = work[1] + " " + name + " " + nonce++;
            BigInteger hash = new BigInteger(1, sha256.digest(text.getBytes()));
            if (hash.bitLength() <= 256 - Integer.parseInt(work[2])) {
                server.getOutputStream().write(("BLOCK " + text + "\n").getBytes());
                work = null;
            }
            if (rest > 0) Thread.sleep((long) (1000 * rest));
        }
    }
}
