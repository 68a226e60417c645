package contexts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const sample = `# My clusters.
current-context: prod
contexts:
  # Careful!
  prod:
    server: https://prod:8080 # behind the VPN
    tenant: acme
`

func storeWith(t *testing.T, text string) Store {
	t.Helper()
	s := Store{Path: filepath.Join(t.TempDir(), "config.yaml")}
	must(t, os.WriteFile(s.Path, []byte(text), 0o644))
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func add(name string) func(*Config) error {
	return func(c *Config) error {
		c.Contexts[name] = &Context{Server: "http://" + name}
		return nil
	}
}

func TestEditedFilesWork(t *testing.T) {
	utf16 := "\xff\xfe" + strings.Join(strings.Split(sample, ""), "\x00") + "\x00"
	want := &Config{Current: "prod", Contexts: map[string]*Context{
		"prod": {Server: "https://prod:8080", Tenant: "acme"}, "new": {Server: "http://new"},
	}}
	for name, text := range map[string]string{
		"plain":           sample,
		"BOM and CRLF":    "\ufeff" + strings.ReplaceAll(sample, "\n", "\r\n"),
		"UTF-16":          utf16,
		"tabs":            strings.ReplaceAll(sample, "  ", "\t"),
		"empty documents": "---\n---\n" + sample + "---\n",
		"JSON":            `{"current-context": "prod", "contexts": {"prod": {"server": "https://prod:8080", "tenant": "acme"}}}`,
	} {
		t.Run(name, func(t *testing.T) {
			s := storeWith(t, text)
			must(t, s.Update(t.Context(), add("new")))
			if got, err := s.Load(); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, %v", got, err)
			}
		})
	}
}

func TestInvalidFilesAreExplainedAndKept(t *testing.T) {
	for text, want := range map[string]string{
		sample + "    tennant: x\n":            `line 8: unknown key "tennant"; the keys of a context are server,`,
		"Current-Context: a\n":                 `line 1: unknown key "Current-Context"; the keys here are`,
		"contexts: {a: {server: [x, y]}}":      "line 1: expected a single value",
		"contexts: {a: {login: secret-token}}": `line 1: expected "key: value" pairs`,
		sample + "  prod: {}\n":                `line 8: mapping key "prod" already defined at line 5`,
		sample + "---\n" + sample:              "more than one YAML document",
		"contexts: {":                          "line 1:",
	} {
		s := storeWith(t, text)
		err := s.Update(t.Context(), add("new"))
		if err == nil || !strings.Contains(err.Error(), s.Path+": ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
		if after, _ := os.ReadFile(s.Path); string(after) != text {
			t.Errorf("%q was replaced with %q", text, after)
		}
	}
}

func TestUpdateKeepsCommentsAndSymlinks(t *testing.T) {
	for _, exists := range []bool{true, false} {
		target := storeWith(t, sample).Path
		if !exists {
			must(t, os.Remove(target))
		}
		s := Store{Path: filepath.Join(t.TempDir(), "config.yaml")}
		relative, err := filepath.Rel(filepath.Dir(s.Path), target)
		must(t, errors.Join(err, os.Symlink(relative, s.Path), s.Update(t.Context(), add("test"))))
		if _, err := os.Readlink(s.Path); err != nil {
			t.Errorf("the link was replaced: %v", err)
		}
		if info, err := os.Stat(target); err != nil || info.Mode() != 0o600 {
			t.Errorf("the file does not have mode 0600: %v, %v", info, err)
		}
		if text, _ := os.ReadFile(target); exists && string(text) != sample+"  test:\n    server: http://test\n" {
			t.Errorf("the file contains:\n%s", text)
		}
	}
}

func TestConcurrentUpdatesAreAllKept(t *testing.T) {
	s := storeWith(t, "")
	const writers = 12
	var wg sync.WaitGroup
	for i := range writers {
		wg.Go(func() {
			_, err := s.Load()
			if err = errors.Join(err, s.Update(t.Context(), add(fmt.Sprint("c", i)))); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if config, err := s.Load(); err != nil || len(config.Contexts) != writers {
		t.Errorf("got %+v, %v", config, err)
	}
}

func TestALockBlocksOnlyWriters(t *testing.T) {
	s := storeWith(t, sample)
	must(t, s.Update(t.Context(), func(*Config) error {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := s.Update(ctx, add("new")); !errors.Is(err, context.Canceled) {
			t.Errorf("a second update returned %v", err)
		}
		_, err := s.Load()
		return err
	}))
}

func TestUpdateStopsWaitingForTheLock(t *testing.T) {
	s := storeWith(t, sample)
	synctest.Test(t, func(t *testing.T) {
		must(t, s.Update(t.Context(), func(*Config) error {
			start := time.Now()
			err := s.Update(t.Context(), add("new"))
			if err == nil || !strings.HasSuffix(err.Error(), "another ecpctl process has locked it") {
				t.Errorf("a second update returned %v", err)
			}
			if waited := time.Since(start); waited != lockTimeout {
				t.Errorf("a second update waited for %v", waited)
			}
			return nil
		}))
	})
}

func TestDefaultStore(t *testing.T) {
	for _, c := range []struct{ xdg, home, want string }{
		{"/xdg", "/home", "/xdg/ecpctl/config.yaml"},
		{"", "/home", "/home/.config/ecpctl/config.yaml"},
		{"relative", "/home", "/home/.config/ecpctl/config.yaml"},
		{"", "", ""},
	} {
		t.Setenv("XDG_CONFIG_HOME", c.xdg)
		t.Setenv("HOME", c.home)
		if got := DefaultStore().Path; got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestCredentialsBelongToTheirServers(t *testing.T) {
	const before = "https://a,b:443,localhost:80"
	for server, keeps := range map[string]bool{
		"https://b, HTTPS://A:443/": true, "https://a": true, "a": true, "http://localhost": true, "http://b:443": false,
		"http://a": false, "https://a:8443": false, "https://a/other": false, before + ",c": false,
	} {
		c := Context{Server: before, TokenFile: "token", Login: &Login{Server: before}}
		edited := c
		edited.Server = server
		c.SetServer(server)
		if (c.TokenFile != "") != keeps || (c.Login != nil) != keeps || (edited.ActiveLogin() != nil) != keeps {
			t.Errorf("%s: got %+v, and the login %v after editing the file", server, c, edited.ActiveLogin())
		}
	}
}

// FuzzParse checks that rewriting a valid file keeps its meaning.
func FuzzParse(f *testing.F) {
	f.Add([]byte(sample))
	f.Add([]byte("contexts:\n\ta: # none\n\t\"7\": {server: x, login: {token: t, expires: 2030-01-01T00:00:00Z}}\n"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		config, err := parse(raw)
		if err != nil {
			return
		}
		text, err := format(config, raw)
		if err != nil {
			return
		}
		if again, err := parse(text); err != nil || !reflect.DeepEqual(again.Names(), config.Names()) || again.Current != config.Current {
			t.Errorf("%q became %q: %v", raw, text, err)
		}
	})
}
