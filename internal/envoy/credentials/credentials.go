// Package credentials defines the keyed secrets that policies use: generic secrets with a map of
// keys, which hold passwords, API keys or an OIDC client. It uses only the standard library, and
// its errors never quote a value.
package credentials

import (
	"crypto/sha1" //nolint:gosec // the only hash that Envoy's basic authentication supports
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Keys with a fixed meaning. Any other key names an API client.
const (
	PasswordsKey    = ".htpasswd"
	ClientSecretKey = "client-secret"
	// ClientIDKey is the only key whose value is public.
	ClientIDKey = "client-id"
)

// NginxPasswordsKey has the passwords in a Kubernetes Secret for ingress-nginx. "ecpctl apply" stores it
// as [PasswordsKey] if the Secret lacks that.
const NginxPasswordsKey = "auth"

// Secret returns a keyed secret as an Envoy Secret in JSON.
func Secret(name string, values map[string][]byte) json.RawMessage {
	sources := make(map[string]any, len(values))
	for key, value := range values {
		sources[key] = map[string]string{"inline_bytes": base64.StdEncoding.EncodeToString(value)}
	}
	raw, _ := json.Marshal(map[string]any{ //nolint:errchkjson // only maps and strings
		"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret",
		"name":  name, "generic_secret": map[string]any{"secrets": sources},
	})
	return raw
}

// KeyFor returns the key that a field of a SecurityPolicy needs from its Secret. It is empty if the
// field needs all keys, or refers to no credential.
func KeyFor(field string) string {
	switch field {
	case "users":
		return PasswordsKey
	case "clientSecret":
		return ClientSecretKey
	case "clientIDRef":
		return ClientIDKey
	}
	return ""
}

// IsKeyName reports whether a name is valid as the key of a Kubernetes Secret.
func IsKeyName(name string) bool {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."
	return name != "" && len(name) <= 253 && strings.Trim(name, letters) == ""
}

// IsAPIClient reports whether the value of a key can be an API key.
func IsAPIClient(key string) bool { return IsKeyName(key) && key != ClientIDKey && key != PasswordsKey }

// Value returns the text of a file without the byte order mark and white space that editors add.
func Value(file []byte) string {
	return strings.TrimSpace(strings.TrimPrefix(string(file), "\ufeff"))
}

// APIKey returns the API key in a file.
func APIKey(file []byte) (string, error) {
	key := Value(file)
	switch {
	case key == "":
		return "", errors.New("the value is empty")
	case !isLine(key):
		return "", errors.New("the value must be a single line of UTF-8 text")
	}
	return key, nil
}

func isLine(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// User is an entry of an htpasswd file. Hash includes the prefix {SHA} or $apr1$.
type User struct{ Name, Hash string }

const hashPrefix = "{SHA}"

// APR1Prefix starts the salted MD5 hashes that htpasswd writes by default.
const APR1Prefix = "$apr1$"

var apr1Hash = regexp.MustCompile(`^\$apr1\$[ -#%-~]{0,8}\$[./0-9A-Za-z]{22}$`)

// HasAPR1 reports whether the user has an apr1 hash, which Envoy's own filter cannot check.
func (u User) HasAPR1() bool { return strings.HasPrefix(u.Hash, APR1Prefix) }

// NewUser returns the entry for a password.
func NewUser(name, password string) (User, error) {
	if !isUserName(name) {
		return User{}, errors.New(`a user name must not be empty, start with "#", or contain a colon or a control character`)
	}
	sum := sha1.Sum([]byte(password)) //nolint:gosec // see the import
	return User{name, hashPrefix + base64.StdEncoding.EncodeToString(sum[:])}, nil
}

func isUserName(name string) bool {
	return name != "" && name[0] != '#' && name == Value([]byte(name)) && isLine(name) && !strings.Contains(name, ":")
}

// ParseUsers returns the entries of an htpasswd file that proxies can check, and an error about the
// first other line. Of several entries for one user, the first counts.
func ParseUsers(file []byte) (users []User, err error) {
	const remedy = "; set the password again with `htpasswd FILE USER` for apr1, or with `htpasswd -s`"
	seen, number := map[string]int{}, 0
	for line := range strings.Lines(string(file)) {
		number++
		line = Value([]byte(line))
		// This applies to comments too, because they would hide the entries after the CR.
		hasCR := strings.Contains(line, "\r")
		isUTF16 := strings.Contains(line, "\x00")
		if hasCR && !isUTF16 && err == nil {
			err = fmt.Errorf("line %d ends with CR alone; save the file with LF or CRLF line endings", number)
		}
		if line == "" || line[0] == '#' {
			continue
		}
		name, hash, found := strings.Cut(line, ":")
		hash, _, _ = strings.Cut(hash, ":") // a comment may follow
		var problem string
		switch {
		case !isLine(strings.ReplaceAll(name+hash, "\t", " ")):
			problem = "is not UTF-8 text"
		case !found || !isUserName(name) || !isLine(hash):
			problem = "is not of the form USER:HASH or USER:HASH:COMMENT; create the file with `htpasswd`"
		case strings.HasPrefix(hash, "$$apr1$$"):
			problem = "is escaped for Docker Compose; replace each $$ with $"
		case strings.HasPrefix(hash, "$2"):
			problem = "has no valid {SHA} hash or apr1 hash: it uses bcrypt, which would stall a proxy's other requests" + remedy
		case !isSHA(hash) && !apr1Hash.MatchString(hash):
			problem = "has no valid {SHA} hash or apr1 hash" + remedy
		case seen[name] > 0:
			problem = fmt.Sprintf("repeats the user of line %d", seen[name])
		default:
			seen[name], users = number, append(users, User{name, hash})
		}
		if problem != "" && err == nil {
			err = fmt.Errorf("line %d %s", number, problem)
		}
	}
	return users, err
}

func isSHA(hash string) bool {
	encoded, found := strings.CutPrefix(hash, hashPrefix)
	sum, err := base64.StdEncoding.DecodeString(encoded)
	return found && err == nil && len(sum) == sha1.Size
}

// FormatUsers returns an htpasswd file.
func FormatUsers(users []User) (file []byte) {
	for _, u := range users {
		file = fmt.Appendf(file, "%s:%s\n", u.Name, u.Hash)
	}
	return file
}

// NoUsers is the htpasswd file of a stored filter. It admits nobody; Envoy rejects an empty file.
const NoUsers = "#"

const (
	filterPrefix = "gateway/secrets:"
	// maxFilterSecrets is as many as a policy can refer to.
	maxFilterSecrets = 64
)

// FilterName returns the name that tells nodes which secrets to insert into a filter.
func FilterName(secrets ...string) string { return filterPrefix + strings.Join(secrets, ",") }

// FilterSecrets is the inverse of [FilterName]. It returns nil for other names.
func FilterSecrets(name string) []string {
	if list, found := strings.CutPrefix(name, filterPrefix); found {
		return strings.SplitN(list, ",", maxFilterSecrets)
	}
	return nil
}
