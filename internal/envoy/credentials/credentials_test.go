package credentials

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const hash = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=" // of "password"

const apr1 = "$apr1$salt$0123456789abcdefghijkl"

func TestParseUsers(t *testing.T) {
	for _, c := range []struct{ file, users, err string }{
		{"\ufeff# staff\r\n\r\nann:" + hash + " \r\nbob:" + hash, "ann bob", ""},
		{"ann:$2y$05$hunter2\nbob:" + hash, "bob", "line 1 has no valid {SHA} hash or apr1 hash: it uses bcrypt"},
		{"ann:" + apr1 + "\nbob:" + hash + ":Bob:\tM\xfcller\ncy:" + apr1 + ":", "ann bob cy", ""},
		{"ann:" + apr1 + "x\nbob:$apr1$hunter2\ncy:" + strings.Replace(apr1, "salt", "123456789", 1), "", "line 1 has no valid"},
		{"\nann:{SHA}hunter2", "", "line 2 has no valid {SHA} hash"},
		{"ann:" + apr1 + "\t# Ann", "", "line 1 is not of the form USER:HASH or USER:HASH:COMMENT"},
		{"ann\t" + apr1, "", "line 1 is not of the form USER:HASH"},
		{"ann:" + strings.ReplaceAll(apr1, "$", "$$"), "", "line 1 is escaped for Docker Compose"},
		{"hunter2", "", "line 1 is not of the form USER:HASH"},
		{":" + hash, "", "line 1 is not of the form USER:HASH"},
		{"ann:" + hash + "\nann:" + hash, "ann", "line 2 repeats the user of line 1"},
		{"\xff\xfea\x00:\x00", "", "line 1 is not UTF-8"},
		{"a\x00:\x00\r\x00\n\x00", "", "line 1 is not UTF-8"},
		{"ann:" + hash + "\rbob:" + hash + "\r", "", "line 1 ends with CR"},
		{"# staff\rann:" + hash, "", "line 1 ends with CR"},
		{"ann:" + hash + "\nbob:" + hash + ":Bob\rcy:" + hash, "ann bob", "line 2 ends with CR"},
		{"ann:" + hash + "\r\r\nbob:" + hash + "\r", "ann bob", ""},
	} {
		users, err := ParseUsers([]byte(c.file))
		var names []string
		for _, u := range users {
			names = append(names, u.Name)
		}
		message := fmt.Sprint(err)
		if strings.Join(names, " ") != c.users || (err == nil) != (c.err == "") ||
			!strings.HasPrefix(message, c.err) || strings.Contains(message, "hunter2") {
			t.Errorf("%q: got %v, %v; want %s, %s", c.file, names, err, c.users, c.err)
		}
	}
}

func TestNewUser(t *testing.T) {
	if u, err := NewUser("ann", "password"); err != nil || u.Hash != hash {
		t.Errorf("got %v, %v", u, err)
	}
	for _, name := range []string{"", "a:b", "#a", "a\nb", " a"} {
		if _, err := NewUser(name, "password"); err == nil {
			t.Errorf("the name %q was accepted", name)
		}
	}
}

func TestAPIKey(t *testing.T) {
	for file, want := range map[string]string{"\ufeffkey\r\n": "key", " \n": "", "a\nb": "", "\xff": ""} {
		if got, err := APIKey([]byte(file)); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v", file, got, err)
		}
	}
}

func FuzzParseUsers(f *testing.F) {
	f.Add([]byte("\ufeff# staff\r\nann:" + hash + "\r\nann:" + hash + "\nbob:$2y$"))
	f.Add([]byte("ann:" + apr1 + ":Ann"))
	f.Add([]byte("ann:" + apr1 + ":Ann\rbob:" + hash + "\r"))
	f.Fuzz(func(t *testing.T, file []byte) {
		users, _ := ParseUsers(file)
		if again, err := ParseUsers(FormatUsers(users)); err != nil || !slices.Equal(again, users) {
			t.Fatalf("%q became %q, %v", users, again, err)
		}
		for _, u := range users {
			if !u.HasAPR1() && len(u.Hash) != len(hash) {
				t.Fatalf("Envoy would reject the length of %q", u.Hash)
			}
		}
		if key, err := APIKey(file); err == nil && (key == "" || strings.ContainsAny(key, "\r\n\x00")) {
			t.Fatalf("the API key %q is not a header value", key)
		}
	})
}
