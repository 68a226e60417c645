package agentapi

import (
	"bufio"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"unicode"
)

const tokenPrefix = "ecpjoin1."

// SecretBytes is the length of a join token's secret.
const SecretBytes = 32

// Token is a join token for a proxy machine or, if NodeID is set, an invitation for a node.
// Formatting or logging it does not reveal the secret.
type Token struct {
	// Addresses are xDS addresses, host:port.
	Addresses   []string
	TrustDomain string
	// Pin is the KeyHash of the node CA.
	Pin []byte
	// Secret is SecretBytes random bytes in a join token, and the signed claims in an invitation.
	Secret []byte
	NodeID string
}

func (t Token) String() string { return tokenPrefix + "REDACTED" }

// LogValue implements slog.LogValuer.
func (t Token) LogValue() slog.Value { return slog.StringValue(t.String()) }

// Encode returns the text that users copy. Its payload is a length, the length-prefixed fields and
// a CRC. The length and the CRC let the parser tell a truncated token from a mistyped one, and both
// from a token of another cluster.
func (t Token) Encode() string {
	var fields []byte
	for _, f := range [][]byte{
		[]byte(t.NodeID), []byte(t.TrustDomain), []byte(strings.Join(t.Addresses, ",")), t.Pin, t.Secret,
	} {
		fields = append(binary.AppendUvarint(fields, uint64(len(f))), f...)
	}
	payload := append(binary.AppendUvarint(nil, uint64(len(fields))), fields...)
	payload = binary.BigEndian.AppendUint32(payload, crc32.ChecksumIEEE(payload))
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(payload)
}

// ParseJoinToken parses a token for a proxy machine. Errors never quote the token.
func ParseJoinToken(text string) (Token, error) {
	t, err := parseToken(text)
	if err == nil && t.NodeID != "" {
		return Token{}, fmt.Errorf("the token is an invitation for the control plane node %q; use it with "+
			"`envoy-control-plane join`, or create a token for a proxy with `ecpctl join-tokens create`", t.NodeID)
	}
	return t, err
}

// ParseInvitation parses a token for a new node. Errors never quote the token.
func ParseInvitation(text string) (Token, error) {
	t, err := parseToken(text)
	if err == nil && t.NodeID == "" {
		return Token{}, errors.New("the token is for a proxy machine; use it with `ecp-agent join`, " +
			"or invite a node with `envoy-control-plane invite`")
	}
	return t, err
}

// CheckTokenArgs checks the arguments of a command that takes only a token.
func CheckTokenArgs(args []string) error {
	if len(args) == 1 {
		return nil
	}
	if len(args) == 0 {
		return errors.New("the token is missing; pass it as the argument, or - to read it from standard input")
	}
	return fmt.Errorf("got %d arguments, but the token must be the only one; quote it if it contains a line break", len(args))
}

// ReadToken reads a token that may span several lines. It returns as soon as the token is complete,
// because a terminal sends no end of file after a paste.
func ReadToken(r io.Reader, parse func(string) (Token, error)) (Token, error) {
	const maxBytes = 64 << 10
	text := ""
	for lines := bufio.NewReader(io.LimitReader(r, maxBytes)); ; {
		line, readErr := lines.ReadString('\n')
		if readErr != nil && !errors.Is(readErr, io.EOF) {
			return Token{}, fmt.Errorf("read the token: %w", readErr)
		}
		text += line
		t, err := parse(text)
		if readErr != nil || !errors.Is(err, errTruncated) && !errors.Is(err, errEmpty) {
			return t, err
		}
	}
}

var (
	errEmpty     = errors.New("the token is empty")
	errTruncated = errors.New("the token is truncated; copy all of it, and quote it if it contains a line break")
	errCorrupt   = errors.New("the token is corrupt: characters were changed, lost or added; copy it again")
)

func parseToken(text string) (Token, error) {
	// Terminals, editors and chat programs add line breaks, invisible characters and quotes. Windows
	// PowerShell saves UTF-16, which adds zero bytes and a byte order mark that is invalid UTF-8.
	text = strings.Trim(strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) || r == 0 || r == unicode.ReplacementChar {
			return -1
		}
		return r
	}, text), "\"'`‘’“”")
	encoded, ok := strings.CutPrefix(text, tokenPrefix)
	switch {
	case ok:
	case text == "":
		return Token{}, errEmpty
	case strings.HasPrefix(tokenPrefix, text):
		return Token{}, errTruncated
	case strings.Contains(text, tokenPrefix):
		return Token{}, fmt.Errorf("there is other text before the token; copy it starting at %q", tokenPrefix)
	case strings.HasPrefix(text, "ecpjoin"):
		return Token{}, errors.New("the token has an unknown format version; upgrade this program")
	default:
		return Token{}, fmt.Errorf("this is not a join token, or its beginning is missing: it must start with %q",
			tokenPrefix)
	}
	if len(encoded)%4 == 1 {
		encoded += "A" // not a valid base64 length; the length check below names the cause
	}
	payload, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		if strings.HasSuffix(encoded, "…") || strings.Contains(encoded, "...") {
			return Token{}, errTruncated
		}
		return Token{}, errCorrupt
	}
	fields, checksum, ok := cutField(payload)
	switch {
	case !ok || len(checksum) < crc32.Size:
		return Token{}, errTruncated
	case len(checksum) > crc32.Size ||
		binary.BigEndian.Uint32(checksum) != crc32.ChecksumIEEE(payload[:len(payload)-crc32.Size]):
		return Token{}, errCorrupt
	case base64.RawURLEncoding.EncodeToString(payload) != strings.TrimPrefix(text, tokenPrefix):
		return Token{}, errTruncated // only the last character is missing or different
	}
	return decodeToken(fields)
}

// decodeToken ignores fields after the ones that it knows, so that later versions can add some.
func decodeToken(fields []byte) (Token, error) {
	var f [5][]byte
	for i := range f {
		var ok bool
		if f[i], fields, ok = cutField(fields); !ok {
			return Token{}, errCorrupt
		}
	}
	t := Token{
		NodeID: string(f[0]), TrustDomain: string(f[1]), Addresses: strings.Split(string(f[2]), ","),
		Pin: f[3], Secret: f[4],
	}
	if t.TrustDomain == "" || len(t.Pin) != sha256.Size || len(t.Secret) < SecretBytes ||
		slices.ContainsFunc(t.Addresses, invalidAddress) {
		return Token{}, errCorrupt
	}
	return t, nil
}

func invalidAddress(address string) bool {
	host, port, err := net.SplitHostPort(address)
	return err != nil || host == "" || port == ""
}

// cutField splits a length-prefixed field from the data that follows it.
func cutField(b []byte) (field, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, false
	}
	return b[n:][:size:size], b[n:][size:], true
}
