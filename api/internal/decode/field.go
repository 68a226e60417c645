package decode

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// AddErrors records errors whose paths are relative to the item at path.
func (d *Decoder) AddErrors(path string, errs []wire.FieldError) {
	for _, e := range errs {
		e.Path = strings.TrimSuffix(path+"."+e.Path, ".")
		d.Errors = append(d.Errors, e)
	}
}

const (
	// MaxURLBytes is the length of a URL in a request. A longer one gets invalid_argument.
	MaxURLBytes = 2048
	// MaxCABytes is the size of the CA certificates in a request. Larger ones get invalid_argument.
	MaxCABytes = 64 << 10
)

// CheckCA returns an error unless a text is one or more valid certificates in PEM format.
func CheckCA(text []byte) error {
	for n := 1; ; n++ {
		block, rest := pem.Decode(text)
		switch {
		case block == nil && n == 1:
			return fmt.Errorf("no PEM certificate found")
		case block == nil:
			return nil
		case block.Type != "CERTIFICATE":
			return fmt.Errorf("PEM block %d has type %.40q, not CERTIFICATE", n, block.Type)
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return fmt.Errorf("cannot parse certificate %d: %w", n, err)
		}
		text = rest
	}
}

// Parse calls parse with the text of a field, if that is present. If parse fails, it records an
// error that describes the wanted value.
func (d *Decoder) Parse(path, text, wanted string, parse func(text string) bool) {
	if d.Valid(path) && !parse(text) {
		d.Fail(wire.CodeInvalid, path, "must be %s, not %.40q", wanted, text)
	}
}

// OneOf records an error if a field is present, and its text is none of the given words.
func (d *Decoder) OneOf(path, text string, words ...string) {
	d.Parse(path, text, strings.Join(words, " or "), func(text string) bool { return slices.Contains(words, text) })
}

// Millis returns a function for [Decoder.Parse] that stores a duration in milliseconds.
func Millis(to *int64) func(text string) bool {
	return func(text string) bool {
		duration, err := time.ParseDuration(text)
		*to = duration.Milliseconds()
		return err == nil
	}
}

// RegistryURL validates the URL of a registry, and returns it without a trailing slash. A source
// and its credential must spell the address in the same way.
func (d *Decoder) RegistryURL(path, text string, withQuery bool) string {
	u, err := url.Parse(d.Text(path, text, MaxURLBytes))
	switch {
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
		d.Fail(wire.CodeInvalid, path, "must be a URL such as https://registry.example.com:8443")
	case u.User != nil:
		d.Fail(wire.CodeInvalid, path, "the URL must not contain credentials: store them in a secret")
	case u.Fragment != "" || u.RawQuery != "" && !withQuery:
		d.Fail(wire.CodeInvalid, path, "the URL must not have a fragment, and only sources of kind \"http\" may have a query string")
	}
	return strings.TrimSuffix(text, "/")
}
