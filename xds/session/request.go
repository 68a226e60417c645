package session

import (
	"errors"
	"hash/maphash"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/internal/envoy/systemca"
	"github.com/org/envoy-control-plane/xds/content"
)

// Request is a DiscoveryRequest or DeltaDiscoveryRequest. It is decoded by hand because most
// requests are ACKs, and those should cost little.
type Request struct {
	Delta bool // which of the two messages it is; set before decoding
	Limit int  // maximum number of names, 0 for no limit
	// types are what the stream has subscribed to, subs all subscriptions of the server. Both are
	// set before decoding, so that known names are not allocated again.
	types []*typeState
	Subs  *content.Subscriptions
	Seed  maphash.Seed // secret, so that clients cannot provoke collisions

	Node    []byte // encoded envoy.config.core.v3.Node, nil if absent
	TypeURL string
	Nonce   Nonce // zero if this server did not issue it

	Version string   // state of the world: set in the first request of a type
	Names   []string // state of the world: empty if sameNames is set
	// ListHash is the hash of the encoded names. sameNames: they are the same as in the last
	// request of the type.
	ListHash  uint64
	sameNames bool
	// Sub replaces the names if it is set. It must be released.
	Sub *content.Subscription

	Subscribe   []string        // delta
	Unsubscribe []string        // delta
	Initial     []content.Claim // delta: initial_resource_versions

	Rejected   bool // error_detail is set
	RejectCode int32
	RejectText string

	// TooMany: the request had more names than limit. The others were dropped.
	TooMany bool
}

var errBadText = errors.New("a string is not valid UTF-8")

// Field numbers of the two messages.
const (
	stateVersion, stateNode, stateNames, stateType, stateNonce, stateError, stateLocators = 1, 2, 3, 4, 5, 6, 7

	deltaNode, deltaType, deltaSubscribe, deltaUnsubscribe, deltaInitial, deltaNonce, deltaError = 1, 2, 3, 4, 5, 6, 7
	deltaSubscribeLocators, deltaUnsubscribeLocators                                             = 8, 9
)

// Decode fills r from an encoded message. It keeps no reference to b.
func (r *Request) Decode(b []byte) error {
	var version []byte
	field := r.deltaField
	if !r.Delta {
		field = func(num protowire.Number, v []byte) error {
			if num == stateVersion {
				version = v
				return nil
			}
			return r.stateField(num, v)
		}
	}
	before, list, after := cutList(b)
	if err := EachField(before, field); err != nil {
		return err
	}
	if err := EachField(after, field); err != nil {
		return err
	}
	t := findType(r.types, r.TypeURL)
	if t == nil {
		if err := setText(&r.Version, version); err != nil {
			return err
		}
	} else if !utf8.Valid(version) {
		return errBadText
	}
	return r.decodeList(list, t)
}

// EachField calls f for each length-delimited field and skips all others.
func EachField(b []byte, f func(num protowire.Number, v []byte) error) error {
	for len(b) > 0 {
		num, typ, n := protowire.ConsumeTag(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
		if typ != protowire.BytesType {
			if n = protowire.ConsumeFieldValue(num, typ, b); n < 0 {
				return protowire.ParseError(n)
			}
			b = b[n:]
			continue
		}
		v, n := protowire.ConsumeBytes(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		if err := f(num, v); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

func (r *Request) stateField(num protowire.Number, v []byte) error {
	switch num {
	case stateNode:
		r.Node = append(r.Node, v...)
	case stateNames:
		return r.addName(&r.Names, v)
	case stateType:
		return r.setType(v)
	case stateNonce:
		return r.setNonce(v)
	case stateError:
		return r.setRejection(v)
	case stateLocators:
		return r.addLocator(&r.Names, v)
	}
	return nil
}

func (r *Request) deltaField(num protowire.Number, v []byte) error {
	switch num {
	case deltaNode:
		r.Node = append(r.Node, v...)
	case deltaType:
		return r.setType(v)
	case deltaSubscribe:
		return r.addName(&r.Subscribe, v)
	case deltaUnsubscribe:
		return r.addName(&r.Unsubscribe, v)
	case deltaInitial:
		return r.addInitialVersion(v)
	case deltaNonce:
		return r.setNonce(v)
	case deltaError:
		return r.setRejection(v)
	case deltaSubscribeLocators:
		return r.addLocator(&r.Subscribe, v)
	case deltaUnsubscribeLocators:
		return r.addLocator(&r.Unsubscribe, v)
	}
	return nil
}

func setText(to *string, v []byte) error {
	if !utf8.Valid(v) {
		return errBadText
	}
	*to = string(v)
	return nil
}

func (r *Request) setType(v []byte) error {
	for _, t := range r.types {
		if t.kind.URL == string(v) {
			r.TypeURL = t.kind.URL
			return nil
		}
	}
	return setText(&r.TypeURL, v)
}

func (r *Request) setNonce(v []byte) error {
	r.Nonce = ParseNonce(v)
	if !utf8.Valid(v) {
		return errBadText
	}
	return nil
}

func (r *Request) addName(to *[]string, v []byte) error {
	if r.Limit > 0 && len(*to) >= r.Limit {
		r.TooMany = true
		return nil
	}
	var s string
	if err := setText(&s, v); err != nil {
		return err
	}
	*to = append(*to, s)
	return nil
}

// addLocator adds the name of a ResourceLocator. Its parameters choose between variants of a
// resource, which this server does not have.
func (r *Request) addLocator(to *[]string, v []byte) error {
	return EachField(v, func(num protowire.Number, v []byte) error {
		if num != 1 {
			return nil
		}
		return r.addName(to, v)
	})
}

func (r *Request) addInitialVersion(v []byte) error {
	if r.Limit > 0 && len(r.Initial) >= r.Limit {
		r.TooMany = true
		return nil
	}
	var n content.Claim
	err := EachField(v, func(num protowire.Number, v []byte) error {
		switch num {
		case 1:
			return setText(&n.Name, v)
		case 2:
			return setText(&n.Version, v)
		}
		return nil
	})
	r.Initial = append(r.Initial, n)
	return err
}

// MaxRejectText bounds the text of a NACK, because it is stored in the replicated state.
const MaxRejectText = 16 << 10

// setRejection decodes a google.rpc.Status. It repairs invalid UTF-8, so that the text is not lost.
func (r *Request) setRejection(v []byte) error {
	r.Rejected = true
	for b := v; len(b) > 0; {
		num, typ, n := protowire.ConsumeTag(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
		switch {
		case num == 1 && typ == protowire.VarintType:
			code, n := protowire.ConsumeVarint(b)
			if n < 0 {
				return protowire.ParseError(n)
			}
			r.RejectCode = int32(code)
		case num == 2 && typ == protowire.BytesType:
			t, n := protowire.ConsumeBytes(b)
			if n < 0 {
				return protowire.ParseError(n)
			}
			text := systemca.ExplainRejection(string(t[:min(len(t), MaxRejectText)]))
			r.RejectText = strings.ToValidUTF8(text[:min(len(text), MaxRejectText)], "\uFFFD")
		}
		if n = protowire.ConsumeFieldValue(num, typ, b); n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
	}
	return nil
}

// The names of a request are compared as one block of bytes before they are decoded. In the state
// of the world each ACK repeats all names, and many proxies send the same ones.

// listTag is the tag of each name; it is the same in both protocols.
const listTag = stateNames<<3 | byte(protowire.BytesType)

// cutList splits an encoded request around its first run of names. It does not report invalid
// encoding; decoding the parts does.
func cutList(b []byte) (before, list, after []byte) {
	start := 0
	for start < len(b) && b[start] != listTag {
		_, _, n := protowire.ConsumeField(b[start:])
		if n < 0 {
			return b, nil, nil
		}
		start += n
	}
	end := start
	for end+1 < len(b) && b[end] == listTag {
		if size := int(b[end+1]); size < 0x80 && end+2+size <= len(b) { // most names are short
			end += 2 + size
			continue
		}
		_, n := protowire.ConsumeBytes(b[end+1:])
		if n < 0 {
			break
		}
		end += 1 + n
	}
	return b[:start], b[start:end], b[end:]
}

// decodeList decodes the names that were cut out of a request, after its other fields. t is the
// state of the type, nil for its first request.
func (r *Request) decodeList(list []byte, t *typeState) error {
	names, field := &r.Names, r.stateField
	if r.Delta {
		names, field = &r.Subscribe, r.deltaField
	}
	// The hash identifies a subscription only if the list holds all of its names.
	if len(*names) > 0 || r.Delta && t != nil {
		return EachField(list, field)
	}
	r.ListHash = maphash.Bytes(r.Seed, list)
	if r.sameNames = t != nil && t.listHash == r.ListHash; r.sameNames {
		return nil
	}
	if len(list) == 0 || r.Subs == nil {
		return EachField(list, field)
	}
	if r.Sub = r.Subs.FindByList(r.ListHash, list); r.Sub != nil {
		return nil
	}
	if err := EachField(list, field); err != nil || r.TooMany {
		return err
	}
	set, star := content.SplitStar(*names)
	r.Sub, *names = r.Subs.Intern(star, set), nil
	r.Subs.RememberList(r.Sub, r.ListHash, list)
	return nil
}
