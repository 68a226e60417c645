package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
)

// healthCommand is for container images, which have no curl.
func healthCommand() *cobra.Command {
	var port int
	var host, path string
	var secure bool
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Run a health check against the node on this host",
		Example: `  envoy-control-plane health
  envoy-control-plane health --path /ready --http-port 8081`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), 5*time.Second)
			defer cancel()
			scheme := "http"
			if secure {
				scheme = "https"
			}
			url := scheme + "://" + net.JoinHostPort(host, strconv.Itoa(port)) + path
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
			if err != nil {
				return config.UsageError{Err: err}
			}
			//nolint:gosec // it asks for no more than whether this host's node answers
			client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
			resp, err := client.Do(req)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if _, err := io.Copy(cmd.OutOrStdout(), io.LimitReader(resp.Body, 1<<20)); err != nil {
				return err
			}
			if resp.StatusCode != http.StatusOK {
				return fmt.Errorf("%s: %s", url, resp.Status)
			}
			return nil
		},
	}
	cmd.Flags().IntVar(&port, "http-port", envPort("SERVER_PORT", 8080), "REST port of the node")
	cmd.Flags().BoolVar(&secure, "tls", os.Getenv("HTTP_CERT") != "", "connect over HTTPS (default: true if HTTP_CERT is set)")
	cmd.Flags().StringVar(&host, "host", "127.0.0.1", "host of the node")
	cmd.Flags().StringVar(&path, "path", "/health", "/health (liveness) or /ready (readiness)")
	return cmd
}

// envPort returns the port in an environment variable, or the default.
func envPort(name string, otherwise int) int {
	if port, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return port
	}
	return otherwise
}
