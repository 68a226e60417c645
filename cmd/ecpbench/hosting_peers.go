package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// peerConfig describes the configuration of another proxy. All of them redirect HTTP to HTTPS.
type peerConfig struct {
	// args and head are formats for the HTTP, HTTPS and admin ports.
	args, file, head string
	// sections list all sites, one section after another.
	sections []peerSection
	tail     string
}

// peerSection has a format for the name, the backend and the certificate files of a site.
type peerSection struct{ head, site string }

var peerConfigs = map[string]peerConfig{
	traefikName: {
		args: `--entrypoints.http.address=127.0.0.1:%[1]d --entrypoints.http.http.redirections.entrypoint.to=https
			--entrypoints.https.address=127.0.0.1:%[2]d --entrypoints.https.asdefault --entrypoints.https.http.tls
			--providers.file.directory=config --providers.providersthrottleduration=0
			--global.checknewversion=false --global.sendanonymoususage=false`,
		file: "sites.yaml",
		head: "# HTTP on %[1]d, HTTPS on %[2]d\n",
		sections: []peerSection{
			{"http:\n  routers:\n", "    %[1]s: {rule: Host(\"%[1]s\"), service: %[1]s}\n"},
			{"  services:\n", "    %[1]s: {loadBalancer: {servers: [{url: \"http://%[2]s\"}]}}\n"},
			{"tls:\n  certificates:\n", "    - {certFile: %[3]s.crt, keyFile: %[3]s.key}\n"},
		},
	},
	caddyName: {
		args: "run --config config/Caddyfile",
		file: "Caddyfile",
		head: `{
	http_port %[1]d
	https_port %[2]d
	admin 127.0.0.1:%[3]d
	default_bind 127.0.0.1
	auto_https disable_certs
	ocsp_stapling off
}
`,
		sections: []peerSection{{site: "\n%[1]s {\n\ttls %[3]s.crt %[3]s.key\n\treverse_proxy %[2]s\n}\n"}},
	},
	nginxName: {
		args: "-p . -e stderr -c config/nginx.conf",
		file: "nginx.conf",
		head: `daemon off; pid nginx.pid; events {}
http {
	access_log off; server_names_hash_max_size 32768; server_names_hash_bucket_size 128;
	client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
	map $http_upgrade $connection_upgrade { default upgrade; "" close; }
	proxy_http_version 1.1; proxy_read_timeout 1h; proxy_set_header Host $host;
	proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $connection_upgrade;
	server { listen 127.0.0.1:%[1]d; return 308 https://$host$request_uri; }
`,
		sections: []peerSection{{site: `	server {
		listen 127.0.0.1:%[4]d ssl; server_name %[1]s;
		ssl_certificate %[3]s.crt; ssl_certificate_key %[3]s.key;
		location / { proxy_pass http://%[2]s; }
	}
`}},
		tail: "}\n",
	},
}

// reloadedSites is another proxy, which reads all sites from one file at each change.
type reloadedSites struct {
	*hosting

	name, program string
	process       *launch.Process
}

func (p *reloadedSites) start(ctx context.Context) (err error) {
	if p.program, err = installProxy(ctx, p.name); err != nil {
		return err
	}
	if err := os.Mkdir(filepath.Join(p.dir, "config"), 0o700); err != nil {
		return err
	}
	if err := writeFile(p.configFile(), p.render()); err != nil {
		return err
	}
	args := peerConfigs[p.name].args
	if p.name == traefikName {
		args = fmt.Sprintf(args, p.httpPort, p.httpsPort)
	}
	p.process, err = local.StartProgram(ctx, local.ProgramOptions{
		Path: p.program, Args: strings.Fields(args), Dir: p.dir, Env: p.environment(),
	})
	if err != nil {
		return err
	}
	p.pids = map[string]int{p.name: p.process.Pid()}
	return nil
}

func (p *reloadedSites) environment() []string {
	return []string{"XDG_CONFIG_HOME=" + p.dir, "XDG_DATA_HOME=" + p.dir}
}

func (p *reloadedSites) configFile() string {
	return filepath.Join(p.dir, "config", peerConfigs[p.name].file)
}

func (p *reloadedSites) render() []byte {
	config := peerConfigs[p.name]
	text := fmt.Appendf(nil, config.head, p.httpPort, p.httpsPort, p.adminPort)
	for _, section := range config.sections {
		text = append(text, section.head...)
		for _, site := range p.sites {
			text = fmt.Appendf(text, section.site, site.name, site.backend, site.files, p.httpsPort)
		}
	}
	return append(text, config.tail...)
}

func (p *reloadedSites) prepare(string, int) (func(context.Context) error, error) {
	// The file is written outside the directory that Traefik watches, so it reloads only once.
	next := filepath.Join(p.dir, "next")
	return func(ctx context.Context) error {
		if err := os.Rename(next, p.configFile()); err != nil {
			return err
		}
		return p.reload(ctx)
	}, writeFile(next, p.render())
}

func (p *reloadedSites) reload(ctx context.Context) error {
	switch p.name {
	case nginxName: // "nginx -s reload" sends the same signal, but first loads all certificates itself
		return p.process.Signal(syscall.SIGHUP)
	case caddyName:
		cmd := exec.CommandContext(ctx, p.program, "reload", "--config", p.configFile()) //nolint:gosec // a pinned tool
		cmd.Env = append(os.Environ(), p.environment()...)
		return p.runCommand(cmd)
	}
	return nil
}

func (p *reloadedSites) stop(ctx context.Context) {
	if p.process == nil {
		return
	}
	// Only an orderly stop also ends the workers of nginx.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	_ = p.process.Stop(ctx) // the result is complete
}

func writeFile(path string, content []byte) error { return os.WriteFile(path, content, 0o600) }
