package agentapi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
)

func sampleToken() Token {
	return Token{
		Addresses: []string{"cp.example.com:18000", "[2001:db8::1]:18000"}, TrustDomain: "ecp.internal",
		Pin: bytes.Repeat([]byte{1}, 32), Secret: []byte("0123456789abcdef0123456789abcdef"),
	}
}

func TestCopiedTokens(t *testing.T) {
	text := sampleToken().Encode()
	for name, copied := range map[string]string{
		"clean":   text,
		"file":    "\ufeff" + text + "\r\n",
		"wrapped": " " + text[:5] + "\n" + text[5:80] + "\r\n\t" + text[80:],
		"utf-16":  "\xff\xfe" + strings.Join(strings.Split(text+"\r\n", ""), "\x00") + "\x00",
		"quoted":  "“" + text + "”",
		"chat":    "`" + text[:40] + "\u200b" + text[40:] + "`\u00a0",
	} {
		if got, err := ParseJoinToken(copied); err != nil || !reflect.DeepEqual(got, sampleToken()) {
			t.Errorf("%s: %v", name, err)
		}
		terminal := io.MultiReader(strings.NewReader("\n"+copied+"\n"), iotest.ErrReader(errors.New("it would block")))
		if got, err := ReadToken(terminal, ParseJoinToken); err != nil || !reflect.DeepEqual(got, sampleToken()) {
			t.Errorf("%s, from a terminal: %v", name, err)
		}
	}
}

func TestTokenErrorsNameTheCause(t *testing.T) {
	text, invitation := sampleToken().Encode(), sampleToken()
	invitation.NodeID = "cp-1"
	cases := map[string]string{
		" \n":                       "empty",
		text[3:]:                    "beginning is missing",
		"TOKEN=" + text:             "other text before",
		"ecpjoin2" + text[8:]:       "upgrade",
		text + text[9:]:             "corrupt",
		text + ".":                  "corrupt",
		text[:50] + "_" + text[51:]: "corrupt",
		text[:50] + "…":             "truncated",
		invitation.Encode():         "envoy-control-plane join",
		Token{NodeID: "x"}.Encode(): "corrupt",
	}
	for n := 1; n < len(text); n++ {
		cases[text[:n]] = "truncated"
	}
	for input, want := range cases {
		_, err := ParseJoinToken(input)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), text[9:20]) {
			t.Errorf("%q: got %v, want %q", input, err, want)
		}
	}
	if _, err := ParseInvitation(text); err == nil || !strings.Contains(err.Error(), "ecp-agent join") {
		t.Errorf("a join token as an invitation: %v", err)
	}
	if got, err := ParseInvitation(invitation.Encode()); err != nil || got.NodeID != "cp-1" {
		t.Errorf("an invitation: %v", err)
	}
}

func TestTokensAreRedacted(t *testing.T) {
	var out bytes.Buffer
	token := sampleToken()
	fmt.Fprintf(&out, "%v %+v", token, &token)
	slog.New(slog.NewJSONHandler(&out, nil)).Info("joining", "token", token)
	if strings.Count(out.String(), "REDACTED") != 3 {
		t.Error(out.String())
	}
}

func FuzzToken(f *testing.F) {
	f.Add(sampleToken().Encode())
	f.Add("ecpjoin1.A")
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = decodeToken([]byte(text)) // random text rarely gets past the CRC
		token, err := parseToken(text)
		if err != nil {
			return
		}
		if again, err := parseToken(token.Encode()); err != nil || !reflect.DeepEqual(again, token) {
			t.Errorf("the token changes when it is encoded again: %v", err)
		}
	})
}
