package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestTokenRenewal(t *testing.T) {
	secret := strings.Repeat("s", 32)
	file := filepath.Join(t.TempDir(), "token")
	create := []string{"token", "create", "--subject=controller", "--role=operator", "--ttl=2s", "--renew"}
	toFile := slices.Concat(create, []string{"--to", file})
	ecpctl(t, "", "", toFile...).exits(cli.ExitUsage).complains("--renew requires")
	t.Setenv("JWT_SECRET", secret)
	ecpctl(t, "", "", create...).exits(cli.ExitUsage).complains("--renew requires")

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	exited := make(chan int, 1)
	go func() { exited <- run(ctx, toFile, strings.NewReader(""), io.Discard, io.Discard) }()
	var expiry time.Time
	readValid := func() error {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		var claims jwt.RegisteredClaims
		key := func(*jwt.Token) (any, error) { return []byte(secret), nil }
		if _, err := jwt.ParseWithClaims(strings.TrimSpace(string(text)), &claims, key); err != nil {
			return err
		}
		expiry = claims.ExpiresAt.Time
		return nil
	}
	testkit.Eventually(t, "the first token is valid", readValid)
	first := expiry
	testkit.Until(t, "a later token is valid", func() bool { return readValid() == nil && expiry.After(first) })
	cancel()
	if code := <-exited; code != cli.ExitDone {
		t.Errorf("after a signal, the exit code is %d", code)
	}
}
