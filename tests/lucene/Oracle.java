import static java.util.stream.Collectors.joining;
import static org.apache.lucene.search.BooleanClause.Occur.*;

import java.nio.file.*;
import java.util.*;
import org.apache.lucene.analysis.Analyzer;
import org.apache.lucene.analysis.cjk.CJKAnalyzer;
import org.apache.lucene.analysis.core.*;
import org.apache.lucene.analysis.custom.CustomAnalyzer;
import org.apache.lucene.analysis.da.DanishAnalyzer;
import org.apache.lucene.analysis.en.EnglishAnalyzer;
import org.apache.lucene.analysis.ru.RussianAnalyzer;
import org.apache.lucene.analysis.standard.StandardAnalyzer;
import org.apache.lucene.analysis.sv.SwedishAnalyzer;
import org.apache.lucene.analysis.tokenattributes.*;
import org.apache.lucene.analysis.tr.TurkishAnalyzer;
import org.apache.lucene.document.*;
import org.apache.lucene.index.*;
import org.apache.lucene.search.*;
import org.apache.lucene.store.ByteBuffersDirectory;

/** Records Lucene's tokens and BM25 scores. JSON templates use ` for a double quote. */
public class Oracle {
  static final String PROSE = "The owner's ponies were possibly trekking to us, as archaeology is humbly generalizing toes";
  static final String SYMBOLS = "don't a.b@c.com U.S.A. wi-fi foo_bar __ 3.14 1,000 a:b $5 #1 * x² ½ Ⅷ ① ٣٤ € ™ © JO’S";
  static final String SCRIPTS = "ΟΔΟΣ İz ırmak Straße ﬁle 𐐀 e\u0301a \u0301b 日本語のテキスト 한국어 ภาษาไทย हिन्दी צה\"ל ＡＢ ｶﾞｷ 中";
  static final String SPACES = "a\u00a0b\u2003c\u200bd\u200de\ufefff\u00adg\0h\ti\u0085j\u202fk\u3000l\u2028m\u001fn\u2060o \u200d \ufeff";
  static final String EMOJI = "hi😀😀x 👍🏽 👩\u200d💻 🇫🇷🇩🇪 ❤\ufe0f #\ufe0f\u20e3 → ★";
  static final List<String> cases = new ArrayList<>();

  public static void main(String[] args) throws Exception {
    builtins();
    chains();
    write("tokens.json", lines(cases));
    ranking();
  }

  static void builtins() throws Exception {
    tokens("`lucene.standard`", new StandardAnalyzer(), PROSE, SYMBOLS, SCRIPTS, SPACES, EMOJI, "", "x".repeat(260));
    tokens("`lucene.simple`", new SimpleAnalyzer(), SYMBOLS, SCRIPTS);
    tokens("`lucene.whitespace`", new WhitespaceAnalyzer(), SYMBOLS, SPACES);
    tokens("`lucene.keyword`", new KeywordAnalyzer(), " A b ", "");
    tokens("`lucene.stop`", new StopAnalyzer(EnglishAnalyzer.ENGLISH_STOP_WORDS_SET), PROSE);
    tokens("`lucene.english`", new EnglishAnalyzer(), PROSE, SYMBOLS,
        "agreed hopping filing skies technologies biology assemblies relational dying news controlling cafés");
    tokens("`lucene.cjk`", new CJKAnalyzer(), SCRIPTS, "an apple in 東京都、大阪 www");
    tokens("`lucene.russian`", new RussianAnalyzer(), "Дети читали книги и гуляли по красивым улицам");
    tokens("`lucene.swedish`", new SwedishAnalyzer(), "Flickorna läste böckerna och sprang till skolan");
    tokens("`lucene.danish`", new DanishAnalyzer(), "Børnene læste bøgerne og løb til skolen");
    tokens("`lucene.turkish`", new TurkishAnalyzer(), "İstanbul'da IŞIKLAR ve kitapları");
  }

  /** A stage of a custom analyser: MongoDB's definition, and Lucene's factory with its arguments. */
  record Stage(String json, String factory, String[] arguments) {}

  static Stage stage(String type, String options, String factory, String... arguments) {
    return new Stage("{`type`:`" + type + "`" + (options.isEmpty() ? "" : ",") + options + "}", factory, arguments);
  }

  static Stage stage(String type) {
    return stage(type, "", type);
  }

  static void chains() throws Exception {
    Stage standard = stage("standard"), whitespace = stage("whitespace");
    for (var gram : List.of(List.of("nGram", "nGram"), List.of("edgeGram", "edgeNGram"))) {
      String sizes = "`minGram`:2,`maxGram`:3";
      chain("né 😀x", stage(gram.get(0), sizes, gram.get(1), "minGramSize", "2", "maxGramSize", "3"));
      chain("a to cafés", standard, stage(gram.get(0), sizes + ",`termNotInBounds`:`include`", gram.get(1),
          "minGramSize", "2", "maxGramSize", "3", "preserveOriginal", "true"));
    }
    chain("one two a three four", standard, stage("length", "`min`:2", "length", "min", "2", "max", "255"),
        stage("shingle", "`minShingleSize`:2,`maxShingleSize`:3", "shingle", "maxShingleSize", "3", "outputUnigrams", "false"));
    chain("Ærø Łódź straße ﬁn й “x” ²", whitespace,
        stage("asciiFolding", "`originalTokens`:`include`", "asciiFolding", "preserveOriginal", "true"));
    chain("cats run", standard, stage("keywordRepeat"), stage("porterStemming", "", "porterStem"), stage("removeDuplicates"));
    chain(PROSE, standard, stage("englishPossessive"), stage("englishMinimalStemming", "", "englishMinimalStem"));
    chain("corriendo canciones", standard, stage("snowballStemming", "`stemmerName`:`spanish`", "snowballPorter", "language", "Spanish"));
    chain(",ab , cé,,d", stage("regexSplit", "`pattern`:`,`", "pattern", "pattern", ","), stage("trim"), stage("reverse", "", "reverseString"));
    chain("a=1 é=2 bc=3", stage("regexCaptureGroup", "`pattern`:`(\\\\w+)=`,`group`:1", "pattern", "pattern", "(\\w+)=", "group", "1"));
    chain("baaé", stage("keyword"), stage("regex", "`pattern`:`(a*)`,`replacement`:`<$1>`,`matches`:`all`",
        "patternReplace", "pattern", "(a*)", "replacement", "<$1>"));
    chain("Mail jo.e@example.com, see https://example.org/a?b=1 or my-site.com now", stage("uaxUrlEmail", "", "uax29UrlEmail"));
    chain("PowerShot500 wi-fi O'Neil's XMLFile end", whitespace, stage("wordDelimiterGraph"));
    chain("wi-fi 1-2 end", whitespace, stage("wordDelimiterGraph", "`delimiterOptions`:{`concatenateWords`:true}",
        "wordDelimiterGraph", "catenateWords", "1"), stage("flattenGraph"));
    tokens("{`name`:`a`,`charFilters`:[{`type`:`htmlStrip`}],`tokenizer`:" + whitespace.json + "}",
        CustomAnalyzer.builder().addCharFilter("htmlStrip").withTokenizer("whitespace").build(),
        "<p id='>'>caf&eacute;&nbsp;<b>bo</b>ld</p>a<br/>b<!-- c --> 1 < 2 &#x41;&amp; <script>x</script>&no;");
  }

  static void chain(String text, Stage tokenizer, Stage... filters) throws Exception {
    var builder = CustomAnalyzer.builder().withTokenizer(tokenizer.factory, tokenizer.arguments);
    for (var filter : filters) builder.addTokenFilter(filter.factory, filter.arguments);
    String list = Arrays.stream(filters).map(Stage::json).collect(joining(","));
    tokens("{`name`:`a`,`tokenizer`:" + tokenizer.json + ",`tokenFilters`:[" + list + "]}", builder.build(), text);
  }

  static void tokens(String json, Analyzer analyzer, String... texts) throws Exception {
    for (String text : texts) {
      var tokens = new StringJoiner(",", "[", "]");
      try (var stream = analyzer.tokenStream("", text)) {
        var term = stream.addAttribute(CharTermAttribute.class);
        var increment = stream.addAttribute(PositionIncrementAttribute.class);
        stream.reset();
        for (int position = -1; stream.incrementToken(); ) {
          position += increment.getPositionIncrement();
          tokens.add("[" + quote(term.toString()) + "," + position + "]");
        }
        stream.end();
      }
      cases.add("{`analyzer`:" + json + ",`text`:" + quote(text) + ",`tokens`:" + tokens + "}");
    }
  }

  /** A $search operator and the equivalent Lucene query. */
  record Search(String operator, String options, Query query) {
    String json() {
      return "{`" + operator + "`:{" + options + "}}";
    }

    Search boost(float factor) {
      return new Search(operator, options + ",`score`:{`boost`:{`value`:" + factor + "}}", new BoostQuery(query, factor));
    }
  }

  static Search text(String words, String... paths) {
    var query = new BooleanQuery.Builder();
    for (String path : paths) {
      for (String word : words.split(" ")) query.add(new TermQuery(new Term(path, word)), SHOULD);
    }
    String path = paths.length == 1 ? quote(paths[0]) : "[`" + String.join("`,`", paths) + "`]";
    return new Search("text", "`query`:" + quote(words) + ",`path`:" + path, query.build());
  }

  static Search fuzzy(String word, int edits, int prefix) {
    return new Search("text", text(word, "body").options + ",`fuzzy`:{`maxEdits`:" + edits + ",`prefixLength`:" + prefix + "}",
        new FuzzyQuery(new Term("body", word), edits, prefix));
  }

  static Search phrase(String words, int slop) {
    return new Search("phrase", text(words, "body").options + ",`slop`:" + slop, new PhraseQuery(slop, "body", words.split(" ")));
  }

  record Clause(BooleanClause.Occur occur, Search... searches) {}

  static Search compound(int minimum, Clause... clauses) {
    var names = Map.of(MUST, "must", SHOULD, "should", FILTER, "filter", MUST_NOT, "mustNot");
    var query = new BooleanQuery.Builder().setMinimumNumberShouldMatch(minimum);
    var options = new StringJoiner(",");
    for (var clause : clauses) {
      for (var search : clause.searches) query.add(search.query, clause.occur);
      options.add(quote(names.get(clause.occur)) + Arrays.stream(clause.searches).map(Search::json).collect(joining(",", ":[", "]")));
    }
    if (minimum > 0) options.add("`minimumShouldMatch`:" + minimum);
    return new Search("compound", options.toString(), query.build());
  }

  static List<Search> searches() {
    Search river = text("river", "body"), stone = text("stone", "body"), title = text("red sea", "title");
    return List.of(river, title, text("the", "body"), text("fox winter lamp", "body"), text("fox fox lamp", "body"),
        text("old river", "title", "body"), river.boost(2.5f),
        fuzzy("wintre", 1, 0), fuzzy("stone", 1, 0), fuzzy("stane", 2, 0), fuzzy("river", 2, 2),
        phrase("red sea", 0), phrase("the red sea", 0), phrase("the red the", 0), phrase("the the", 0), phrase("old fox", 1),
        phrase("red sea", 3), phrase("the old fox", 4),
        compound(0, new Clause(MUST, river, stone)),
        compound(0, new Clause(MUST, river), new Clause(SHOULD, title.boost(3)), new Clause(MUST_NOT, text("lamp", "body"))),
        compound(0, new Clause(FILTER, stone), new Clause(MUST, phrase("the red", 0))).boost(0.5f),
        compound(2, new Clause(SHOULD, river, stone, title)));
  }

  static final String[] VOCABULARY = ("the red sea old fox sun river map stone ink oak store rain rider hill "
      + "story wind liver salt winter ship stove owl rivers gate moss lamp fern bell tide").split(" ");

  static String words(Random random, int count) {
    return random.doubles(count).mapToObj(x -> VOCABULARY[(int) (x * x * VOCABULARY.length)]).collect(joining(" "));
  }

  static void ranking() throws Exception {
    var random = new Random(37);
    var directory = new ByteBuffersDirectory();
    var documents = new ArrayList<String>();
    try (var writer = new IndexWriter(directory, new IndexWriterConfig(new StandardAnalyzer()))) {
      for (int id = 0; id < 60; id++) {
        String title = id % 7 == 3 ? null : words(random, 1 + random.nextInt(8));
        String body = words(random, id % 10 == 0 ? 300 - 4 * id : 3 + random.nextInt(60));
        var document = new Document();
        if (title != null) document.add(new TextField("title", title, Field.Store.NO));
        document.add(new TextField("body", body, Field.Store.NO));
        writer.addDocument(document);
        documents.add("{`_id`:" + id + (title == null ? "" : ",`title`:" + quote(title)) + ",`body`:" + quote(body) + "}");
      }
    }
    var searcher = new IndexSearcher(DirectoryReader.open(directory));
    var queries = new ArrayList<String>();
    for (var search : searches()) {
      // There is one segment, so a document's number is its _id, which also breaks ties.
      var hits = Arrays.stream(searcher.search(search.query, 10).scoreDocs).map(hit -> "[" + hit.doc + "," + hit.score + "]");
      queries.add("{`search`:" + search.json() + ",`hits`:[" + hits.collect(joining(",")) + "]}");
    }
    write("ranking.json", "{`documents`:" + lines(documents) + ",`queries`:" + lines(queries) + "}");
  }

  static String quote(String text) {
    return text.codePoints().mapToObj(Character::toString)
        .map(c -> c.matches("[\\p{C}\\p{Z}\"`\\\\&&[^ ]]") ? "\\u%04x".formatted((int) c.charAt(0)) : c)
        .collect(joining("", "`", "`"));
  }

  static String lines(List<String> items) {
    return "[\n" + String.join(",\n", items) + "\n]";
  }

  static void write(String file, String template) throws Exception {
    Files.writeString(Path.of(file), template.replace('`', '"') + "\n");
  }
}
