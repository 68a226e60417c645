package envoyfile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// template matches what the usual template engines replace. The first two groups have the names of variables of envsubst.
var template = regexp.MustCompile(`\$\{(\w+)[^}\n]*\}|^\$(\w+)$|\{\{.*?\}\}|\{%.*?%\}|<%.*?%>`)

// Template says what to do with text that is a part of a template. It returns "" for other text.
func Template(text string) string {
	if !strings.ContainsAny(text, "{%$") {
		return "" // most text, and the pattern is slow
	}
	found := template.FindStringSubmatch(text)
	switch {
	case found == nil:
		return ""
	case found[1]+found[2] != "":
		return fmt.Sprintf("this is a template: fill in ${%s} first (envsubst)", found[1]+found[2])
	}
	return "this is a template: render it first (helm template)"
}

// slips are what editors and web pages leave in YAML, with what to do about it.
var slips = [...]struct {
	found *regexp.Regexp
	text  string
}{
	{regexp.MustCompile("^\\s*(```|~~~)"), "this is a Markdown code fence: remove the line"},
	{regexp.MustCompile(`^ *\t`), "the indentation contains a tab: YAML allows only spaces"},
	{regexp.MustCompile(`[\x{a0}\x{2007}\x{202f}\x{3000}]`), "found a no-break space: use an ordinary space"},
	{regexp.MustCompile(`[“”„‘’‚]`), `found curly quotes: use " or '`},
}

// keySlip finds what is no part of a key: a no-break space or a curly quote at its beginning, or such a space at its end.
// valueSlip finds a word in curly quotes.
var (
	keySlip   = regexp.MustCompile(`^-?[\x{a0}\x{2007}\x{202f}\x{3000}]|[\x{a0}\x{2007}\x{202f}\x{3000}]$|^[“”„‘’‚]`)
	valueSlip = regexp.MustCompile(`^[“”„‘’‚]\S*[“”‘’]$`)
)

func slipIn(line string) string {
	for _, slip := range slips {
		if slip.found.MatchString(line) {
			return slip.text
		}
	}
	return ""
}

// parserLine finds the line in an error of the parser, which leaves out the first one.
var parserLine = regexp.MustCompile(`line (\d+):`)

// maxPinpointBytes is the size of the largest stream that pinpoint parses repeatedly.
const maxPinpointBytes = 512 << 10

// pinpoint corrects the line in an error of the parser, which often names the line before the
// enclosing mapping, or no line at all. The offending line is the last one of the shortest prefix
// that fails with the same error.
func pinpoint(ctx context.Context, stream []byte, err error) error {
	if len(stream) > maxPinpointBytes {
		return err
	}
	var ends []int
	end := 0
	for line := range bytes.Lines(stream) {
		end += len(line)
		ends = append(ends, end)
	}
	last := sort.Search(len(ends)-1, func(i int) bool {
		documents := yaml.NewDecoder(&source{ctx: ctx, text: *bytes.NewReader(stream[:ends[i]])})
		for {
			if again := documents.Decode(new(yaml.Node)); again != nil {
				return again.Error() == err.Error()
			}
		}
	})
	return fmt.Errorf("yaml: line %d: %s", last+1, parserPrefix.ReplaceAllString(err.Error(), ""))
}

var parserPrefix = regexp.MustCompile(`^yaml: (line \d+: )?`)

// explain returns the cause of an error of the parser, if it stands near the line that the error names.
func explain(stream []byte, err error) error {
	at := 1
	if found := parserLine.FindStringSubmatch(err.Error()); found != nil {
		at, _ = strconv.Atoi(found[1]) // the pattern allows only digits
	}
	n := 0
	for line := range bytes.Lines(stream) {
		n++
		if line, _, _ = bytes.Cut(line, []byte(" #")); n < at-1 || bytes.HasPrefix(bytes.TrimSpace(line), []byte("#")) {
			continue // comments cause nothing
		}
		if cause := cmp.Or(slipIn(string(line)), Template(string(line))); cause != "" {
			return fmt.Errorf("line %d: %s", n, cause)
		}
		if n > at {
			break
		}
	}
	return err
}

// CheckUTF8 returns an error with the line and the remedy if text is not UTF-8.
func CheckUTF8(text []byte) error {
	if utf8.Valid(text) {
		return nil
	}
	return notUTF8(text)
}

// notUTF8 says where the text has another encoding, and which one if it says so.
func notUTF8(stream []byte) error {
	if bytes.HasPrefix(stream, []byte{0xff, 0xfe}) || bytes.HasPrefix(stream, []byte{0xfe, 0xff}) {
		return errors.New("the text is UTF-16: save it as UTF-8")
	}
	valid := bytes.ToValidUTF8(stream, nil)
	same := 0
	for same < len(valid) && valid[same] == stream[same] {
		same++
	}
	return fmt.Errorf("line %d: the text is not UTF-8: save it as UTF-8", 1+bytes.Count(stream[:same], []byte("\n")))
}

// maxTwice bounds how many keys of a document are named that are there twice.
const maxTwice = 20

// settle removes all but the last of equal keys, as Envoy does, and returns a text about each. It returns an error for
// a character that only looks like one of YAML's.
func settle(n *yaml.Node) (twice []string, err error) {
	if err := misspelt(n, valueSlip); err != nil {
		return nil, err
	}
	if n.Kind == yaml.MappingNode {
		if twice, err = settleKeys(n); err != nil {
			return nil, err
		}
	}
	for _, below := range n.Content {
		more, err := settle(below)
		if err != nil {
			return nil, err
		}
		twice = append(twice, more[:min(len(more), maxTwice-min(len(twice), maxTwice))]...)
	}
	return twice, nil
}

func settleKeys(n *yaml.Node) (twice []string, err error) {
	last := make(map[string]int, len(n.Content)/2)
	dropped := 0
	for i := 0; i < len(n.Content); i += 2 {
		key := target(n.Content[i])
		if key.Kind != yaml.ScalarNode || key.Tag == "!ignore" || key.Tag == "!!merge" {
			continue
		}
		if err := misspelt(key, keySlip); err != nil {
			return nil, err
		}
		name := keyName(key)
		if before, ok := last[name]; ok {
			if len(twice) < maxTwice {
				twice = append(twice, fmt.Sprintf("line %d: duplicate key %q, first defined on line %d",
					key.Line, name, target(n.Content[before]).Line))
			}
			n.Content[before] = nil
			dropped++
		}
		last[name] = i
	}
	if dropped > 0 {
		kept := make([]*yaml.Node, 0, len(n.Content)-2*dropped)
		for i := 0; i < len(n.Content); i += 2 {
			if n.Content[i] != nil {
				kept = append(kept, n.Content[i], n.Content[i+1])
			}
		}
		n.Content = kept
	}
	return twice, nil
}

// misspelt returns an error if a scalar without quotes has a character that the writer took for one of YAML's.
func misspelt(n *yaml.Node, slip *regexp.Regexp) error {
	ascii := !strings.ContainsFunc(n.Value, func(r rune) bool { return r > unicode.MaxASCII }) // most text, and patterns are slow
	if n.Kind != yaml.ScalarNode || n.Style != 0 || ascii || !slip.MatchString(n.Value) {
		return nil
	}
	return fmt.Errorf("line %d: %s", n.Line, slipIn(n.Value))
}

// keyName returns a key as JSON has it.
func keyName(key *yaml.Node) string {
	if isNull(key) {
		return "null"
	}
	return key.Value
}
