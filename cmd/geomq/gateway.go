package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/gateway"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/admin/gatewayhttp"
	"geomq/internal/sys"
)

type gatewayFlags struct {
	file      string
	backends  []string
	join      []string
	listen    string
	admin     string
	metrics   string
	region    string
	prefer    []string
	advertise []string
	insecure  bool
	check     bool
	logs      logFlags
}

func newGateway(a *app) *cobra.Command {
	var f gatewayFlags
	cmd := &cobra.Command{
		Use:   "gateway",
		Short: "Run a TCP proxy that routes NATS clients to healthy brokers",
		Long: `gateway runs a TCP proxy next to applications, until Ctrl-C or SIGTERM. NATS
clients connect to it as to any NATS server. It routes them to a healthy broker,
preferring its own region. If that broker fails or hangs, it closes their
connections so that they reconnect to another one.

Brokers are discovered from the deployment's nodes (--join), of which one must
be reachable, or listed explicitly (--backend). Both can also be set in -c FILE;
see configs/examples/gateway.yaml. A user and password in a backend's URL are
used for health checks. TLS is passed through unless the file gives the gateway
a certificate. Its client certificate for nodes and brokers comes from the file,
or from GEOMQ_CERT, GEOMQ_KEY and GEOMQ_CA. It logs in to nodes with that
certificate or as GEOMQ_USER, who needs the role view. Metrics and status are at
--admin, and the metrics alone at --metrics, which Prometheus can reach.

SIGHUP reloads the file without closing any connection. Changes to the brokers
and routing preferences take effect; changes that need a restart are reported.`,
		Example: `  geomq gateway -c gateway.yaml
  geomq gateway --join http://10.0.0.1:8300 --join http://10.1.0.1:8300 --region us-east
  geomq gateway --backend us-east=nats://10.0.0.1:4222,admin=http://10.0.0.1:8300 --backend us-east=nats://10.0.0.2:4222
  geomq gateway --backend eu=nats://e:4222 --backend us=nats://u:4222 --region eu --listen 127.0.0.1:4222`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := f.config(cmd.Flags().Changed)
			if err != nil {
				return err
			}
			if err := a.trustBackends(&cfg.TLS); err != nil {
				return err
			}
			if f.check {
				summary := fmt.Sprintf("ok: listens on %s, status at %s, %s", cfg.Listen, cfg.Admin, brokersFrom(cfg))
				if cfg.Metrics != "" {
					summary += ", metrics at " + cfg.Metrics
				}
				return a.printLines([]string{summary})
			}
			ignoreBrokenPipes()
			output := sys.NewLogWriter(a.err)
			defer output.Flush()
			log, err := f.logs.logger(output)
			if err != nil {
				return err
			}
			reload := func() (*configs.Gateway, error) {
				if f.file == "" {
					return nil, errors.New("it was started with flags and has no configuration file")
				}
				cfg, err := configs.LoadGateway(f.file)
				if err == nil {
					err = a.trustBackends(&cfg.TLS)
				}
				return cfg, err
			}
			login, err := a.login()
			if err != nil {
				return err
			}
			env := gatewayEnv{dir: filepath.Dir(f.file), login: login}
			return runGateway(cmd.Context(), cfg, env, reload, log)
		},
	}
	cmd.Flags().StringVarP(&f.file, "config", "c", "", "configuration `FILE`; excludes all other flags except --check and the logging flags")
	cmd.Flags().StringArrayVar(&f.join, "join", nil, "admin `URL` of a node to discover brokers from; may be repeated")
	cmd.Flags().StringArrayVar(&f.backends, "backend", nil, "`BACKEND`: REGION=nats://[USER:PASSWORD@]HOST:PORT[,admin=URL][,name=NAME]; may be repeated")
	cmd.Flags().StringVar(&f.listen, "listen", configs.GatewayDefaults().Listen, "`HOST:PORT` for clients")
	cmd.Flags().StringVar(&f.admin, "admin", configs.GatewayDefaults().Admin, "`HOST:PORT` of metrics and status")
	cmd.Flags().StringVar(&f.metrics, "metrics", "", "`HOST:PORT` that serves only the metrics, without a login")
	cmd.Flags().StringVar(&f.region, "region", "", "the gateway's own `REGION`, whose backends are preferred")
	cmd.Flags().StringSliceVar(&f.prefer, "prefer", nil, "other `REGIONS` in order of preference (default: the failover order, or with --backend by round-trip time)")
	cmd.Flags().StringSliceVar(&f.advertise, "advertise", nil, "`HOST:PORT` of this and other gateways, advertised to clients; with two or more, clients reconnect without delay")
	cmd.Flags().BoolVar(&f.insecure, "insecure", false, "allow non-loopback listeners even though clients may connect in plaintext")
	cmd.Flags().BoolVar(&f.check, "check", false, "only check the configuration")
	f.logs.flags(cmd)
	cmd.SetUsageTemplate(runnableUsage) // unlike most command groups, this one is runnable
	cmd.AddCommand(newGatewayStatus(a))
	return cmd
}

// brokersFrom describes how the gateway finds its brokers.
func brokersFrom(cfg *configs.Gateway) string {
	if len(cfg.Join) > 0 {
		return "brokers from " + strings.Join(cfg.Join, ", ")
	}
	return plural(len(cfg.Backends), "backend")
}

// config returns the configuration from the file or the flags.
func (f *gatewayFlags) config(changed func(string) bool) (*configs.Gateway, error) {
	if f.file == "" {
		return f.fromFlags()
	}
	for _, name := range []string{"join", "backend", "listen", "admin", "metrics", "region", "prefer", "advertise", "insecure"} {
		if changed(name) {
			return nil, usagef("-c FILE and --%s are mutually exclusive; put the setting in the file", name)
		}
	}
	cfg, err := configs.LoadGateway(f.file)
	if err != nil {
		return nil, describeConfig(f.file, err)
	}
	return cfg, nil
}

func (f *gatewayFlags) fromFlags() (*configs.Gateway, error) {
	if len(f.backends) == 0 && len(f.join) == 0 {
		return nil, usagef("geomq gateway needs -c FILE, --join http://HOST:PORT or --backend REGION=nats://HOST:PORT")
	}
	cfg := configs.GatewayDefaults()
	cfg.Listen = f.listen
	cfg.Admin = f.admin
	cfg.Metrics = f.metrics
	cfg.Region = geo.Region(f.region)
	cfg.Advertise = f.advertise
	cfg.Insecure = f.insecure
	cfg.Join = f.join
	for _, r := range f.prefer {
		cfg.Prefer = append(cfg.Prefer, geo.Region(r))
	}
	for _, text := range f.backends {
		b, err := configs.ParseBackend(text)
		if err != nil {
			return nil, &usageError{err}
		}
		cfg.Backends = append(cfg.Backends, b)
	}
	if problems := cfg.Validate(); len(problems) > 0 {
		return nil, &usageError{problems}
	}
	return &cfg, nil
}

// gatewayEnv holds the inputs of a gateway that are not in its configuration.
type gatewayEnv struct {
	dir   string             // base of relative paths
	login apiclient.Login    // for nodes
	self  func() api.Gateway // valid once the gateway listens
}

// runGateway serves until ctx is cancelled. On SIGHUP it applies the configuration that reload returns.
func runGateway(ctx context.Context, cfg *configs.Gateway, env gatewayEnv, reload func() (*configs.Gateway, error), log *slog.Logger) error {
	self := api.Gateway{Region: cfg.Region, Passthrough: cfg.TLS.Cert == ""}
	var g *gateway.Gateway
	env.self = func() api.Gateway {
		current := self
		current.Moved = gatewayhttp.MovedClients(g.Status())
		return current
	}
	own, err := gatewayConfig(cfg, env, log)
	if err != nil {
		return err
	}
	g, err = gateway.New(own)
	if err != nil {
		return err
	}
	self.Address = advertisedAddress(ctx, g.Addr(), cfg.Advertise)
	defer onHangup(func() {
		next, err := reload()
		cfg = reloadGateway(g, cfg, next, err, env, log)
	})()
	servers, err := gatewayServers(cfg, g, log)
	if err != nil {
		g.Close()
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	failures := make([]error, len(servers))
	var group sync.WaitGroup
	for i, server := range servers {
		group.Go(func() {
			defer cancel()
			failures[i] = server.Run(ctx)
		})
	}
	err = g.Run(ctx)
	cancel()
	group.Wait()
	log.Info("stopped")
	return errors.Join(err, errors.Join(failures...))
}

// gatewayServers opens the HTTP listeners of g.
func gatewayServers(cfg *configs.Gateway, g *gateway.Gateway, log *slog.Logger) ([]*gatewayhttp.Server, error) {
	status, err := gatewayhttp.New(cfg.Admin, g.Status)
	if err != nil {
		return nil, err
	}
	log.Info("serving metrics and status", "admin", "http://"+status.Addr())
	if cfg.Metrics == "" {
		return []*gatewayhttp.Server{status}, nil
	}
	metrics, err := gatewayhttp.NewMetrics(cfg.Metrics, g.Status)
	if err != nil {
		status.Close()
		return nil, err
	}
	log.Info("serving only metrics", "metrics", "http://"+metrics.Addr())
	return []*gatewayhttp.Server{status, metrics}, nil
}

// advertisedAddress returns the element of advertise that names this gateway, or else listen. The list may also name
// other gateways. The name matters because clients expect it in the certificate.
func advertisedAddress(ctx context.Context, listen string, advertise []string) string {
	_, listenPort, _ := net.SplitHostPort(listen)
	for _, address := range advertise {
		host, port, _ := net.SplitHostPort(address) // validated with the configuration
		if port == listenPort && sys.IsLocalHost(ctx, host) {
			return address
		}
	}
	return listen
}

func gatewayConfig(cfg *configs.Gateway, env gatewayEnv, log *slog.Logger) (gateway.Config, error) {
	tls, backend, err := gatewayTLS(cfg.TLS, env.dir)
	if err != nil {
		return gateway.Config{}, err
	}
	if self := env.self; self != nil && backend != nil {
		env.self = func() api.Gateway {
			g := self()
			g.Authorities = backend.Authorities()
			return g
		}
	}
	directory, err := gatewayDirectory(cfg, tls, env, log)
	return gateway.Config{
		Listen: cfg.Listen, Directory: directory, TLS: tls, Login: env.login.Authorize, Advertise: cfg.Advertise, Log: log,
		ProbeEvery: cfg.Probe, DialTimeout: cfg.DialTimeout, MaxConnections: cfg.MaxConnections,
		Terms: gateway.Options{
			Region: cfg.Region, Prefer: cfg.Prefer, Stay: cfg.Failback == configs.FailbackManual,
			HomeAfter: cfg.HomeAfter, DeadAfter: cfg.DeadAfter, Rate: float64(cfg.DrainRate),
		},
	}, err
}

// gatewayDirectory returns the gateway's source of brokers.
func gatewayDirectory(cfg *configs.Gateway, tls gateway.TLS, env gatewayEnv, log *slog.Logger) (gateway.Directory, error) {
	if len(cfg.Join) > 0 {
		return &apiclient.Directory{Join: cfg.Join, Region: cfg.Region, TLS: tls.Backend, Login: env.login, Log: log, Self: env.self}, nil
	}
	backends := make(gateway.Static, len(cfg.Backends))
	for i, b := range cfg.Backends {
		var err error
		if backends[i], err = b.Backend(); err != nil {
			return nil, err
		}
	}
	return backends, nil
}

// gatewayTLS reads the files that t names. backend is the identity towards nodes, if t has one.
func gatewayTLS(t configs.GatewayTLS, dir string) (result gateway.TLS, backend *certs.Identity, err error) {
	result = gateway.TLS{HandshakeFirst: t.HandshakeFirst, Optional: t.Optional}
	if t.Cert != "" {
		own, err := certs.Load(certs.Files{Cert: resolvePath(dir, t.Cert), Key: resolvePath(dir, t.Key), CA: resolvePath(dir, t.ClientCA)})
		if err != nil {
			return result, nil, fmt.Errorf("tls.cert, tls.key and tls.client_ca: %w", err)
		}
		clients := certs.ClientPolicy(t.ClientCA != "")
		if t.ClientCertOptional {
			clients = certs.Known
		}
		result.Server = own.Server(clients)
	}
	if t.BackendCA != "" || t.BackendCert != "" {
		backend, err = certs.Load(certs.Files{Cert: resolvePath(dir, t.BackendCert), Key: resolvePath(dir, t.BackendKey), CA: resolvePath(dir, t.BackendCA)})
		if err != nil {
			return result, nil, fmt.Errorf("tls.backend_cert, tls.backend_key and tls.backend_ca: %w", err)
		}
		result.Backend = backend.Client()
	}
	return result, backend, nil
}

// trustBackends takes the backend TLS settings from the environment if the configuration has none.
func (a *app) trustBackends(t *configs.GatewayTLS) error {
	if t.BackendCA != "" || t.BackendCert != "" {
		return nil
	}
	files, err := a.trust()
	for _, file := range []*string{&files.Cert, &files.Key, &files.CA} {
		if *file != "" && err == nil {
			*file, err = filepath.Abs(*file) // relative to the working directory, not the configuration file
		}
	}
	t.BackendCert = files.Cert
	t.BackendKey = files.Key
	t.BackendCA = files.CA
	return err
}

func resolvePath(dir, file string) string {
	if file == "" || filepath.IsAbs(file) {
		return file
	}
	return filepath.Join(dir, file)
}
