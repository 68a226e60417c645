package api

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"path"

	"github.com/org/envoy-control-plane/api/console"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
)

// consolePolicy lets the console run its own files and talk to this server, and nothing else. Text that
// somebody has put into a name or a message can then not become a script.
const consolePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

// consolePage serves the console. It needs no token: the page asks for one when the API does.
func (s *Server) consolePage(c *rest.Call) (*rest.Response, error) {
	return consoleFile(c, "index.html")
}

func (s *Server) consoleFile(c *rest.Call) (*rest.Response, error) {
	return consoleFile(c, c.Param("file"))
}

func consoleFile(c *rest.Call, name string) (*rest.Response, error) {
	media := map[string]string{
		".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8", ".svg": "image/svg+xml",
	}[path.Ext(name)]
	file, err := console.Read(name)
	if err != nil {
		return nil, problem.New(wire.CodeUnknownPath, "the console has no file %q", name)
	}
	sum := sha256.Sum256(file)
	tag := `W/"` + hex.EncodeToString(sum[:8]) + `"`
	header := c.Writer.Header()
	header.Set("ETag", tag)
	header.Set("Cache-Control", "no-cache") // browsers keep it, and ask whether it is still the same
	header.Set("Content-Security-Policy", consolePolicy)
	header.Set("Referrer-Policy", "no-referrer")
	if c.Request.Header.Get("If-None-Match") == tag {
		return &rest.Response{Status: http.StatusNotModified}, nil
	}
	header.Set("Content-Type", media)
	return &rest.Response{Raw: file}, nil
}
