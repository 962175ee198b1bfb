package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"geomq/configs"
	"geomq/internal/sys"
)

// serveFunc runs one node until ctx is cancelled, and applies each configuration from reloads. It calls ready with the
// node's addresses once it serves.
type serveFunc func(ctx context.Context, version string, cfg *configs.Config, reloads <-chan reloadResult, log *slog.Logger, ready func(nats, admin string)) error

// reloadResult is the result of rereading a node's configuration file.
type reloadResult struct {
	cfg       *configs.Config
	err       error
	automatic bool // caused by polling, not by SIGHUP
}

// logFlags configure logging.
type logFlags struct {
	format string
	level  string
}

func (f *logFlags) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.format, "log-format", "text", "`FORMAT` of the log on stderr: text or json")
	cmd.Flags().StringVar(&f.level, "log-level", "info", "minimum `LEVEL` to log: debug, info, warn or error")
	ignoreCase(cmd, "log-format")
}

func (f *logFlags) logger(w io.Writer) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(f.level)); err != nil {
		return nil, usagef("--log-level %q is unknown; use debug, info, warn or error", f.level)
	}
	options := &slog.HandlerOptions{Level: level}
	switch f.format {
	case "text":
		return slog.New(slog.NewTextHandler(w, options)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(w, options)), nil
	}
	return nil, usagef("--log-format %q is unknown; use text or json", f.format)
}

func newServer(a *app) *cobra.Command {
	var file, data string
	var logs logFlags
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Run one node of a deployment",
		Long: `server runs one node with the given configuration, and logs to stderr. Ctrl-C or
SIGTERM shuts it down cleanly, with exit code 0.

SIGHUP reloads the file. New logs, limits, links and many other settings take
effect immediately. Changes that need a restart, and errors in the file, are
reported in the log, as an event and by "geomq status". The node keeps running
in either case. With GEOMQ_WATCH_CONFIG=true, the node also reloads within
seconds of a change to the file, or to a secret that the file refers to.`,
		Example: `  geomq server -c /etc/geomq/geomq.yaml
  geomq server -c us-east-1/geomq.yaml --data /tmp/us-east-1
  geomq server -c geomq.yaml --log-format json --log-level debug`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if file == "" {
				return usagef("geomq server needs -c FILE; examples are in configs/examples")
			}
			ignoreBrokenPipes()
			output := sys.NewLogWriter(a.err)
			defer output.Flush()
			log, err := logs.logger(output)
			if err != nil {
				return err
			}
			read := func() (*configs.Config, error) {
				cfg, err := configs.Load(file)
				if err == nil && data != "" {
					cfg.Data = data
				}
				return cfg, err
			}
			setting, _ := a.lookup(watchEnv)
			watch, _ := strconv.ParseBool(strings.ToLower(setting)) // anything else is false
			reloads, stop := watchReloads(read, watch)
			defer stop()
			cfg, err := read()
			if err != nil {
				return describeConfig(file, err)
			}
			return a.runServer(cmd.Context(), cfg, reloads, log)
		},
	}
	cmd.Flags().StringVarP(&file, "config", "c", "", "configuration `FILE`")
	cmd.Flags().StringVar(&data, "data", "", "data directory (`DIR`); overrides the configuration")
	logs.flags(cmd)
	return cmd
}

// watchEnv enables polling of the configuration. The Helm chart sets it.
const watchEnv = "GEOMQ_WATCH_CONFIG"

const watchInterval = time.Second

// watchReloads rereads the configuration on each SIGHUP, and with poll also when it changes, until stop is called.
func watchReloads(read func() (*configs.Config, error), poll bool) (reloads <-chan reloadResult, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	results := make(chan reloadResult)
	reload := func(automatic bool) {
		cfg, err := read()
		select {
		case results <- reloadResult{cfg, err, automatic}:
		case <-ctx.Done():
		}
	}
	release := onHangup(func() { reload(false) })
	var poller sync.WaitGroup
	if poll {
		// Comparing parsed configurations also detects changes to the files that hold their secrets.
		last, lastErr := read()
		poller.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case <-time.After(watchInterval):
				}
				if cfg, err := read(); !reflect.DeepEqual(cfg, last) || fmt.Sprint(err) != fmt.Sprint(lastErr) {
					last, lastErr = cfg, err
					reload(true)
				}
			}
		})
	}
	return results, func() { cancel(); release(); poller.Wait() }
}

func (a *app) runServer(ctx context.Context, cfg *configs.Config, reloads <-chan reloadResult, log *slog.Logger) error {
	own := log.With("region", cfg.Region, "node", cfg.Node) // the node adds the same attributes to its own logs
	own.Info("starting", "version", a.version, "data", cfg.Data)
	err := a.serve(ctx, a.version, cfg, reloads, log, func(nats, admin string) {
		own.Info("ready", "nats", nats, "admin", admin)
		if _, problems := cfg.CheckCertificate(); len(problems) > 0 {
			own.Warn("other nodes will reject this node's certificate", "problem", problems.Error())
		}
	})
	if err != nil {
		return fmt.Errorf("node %s of region %s: %w", cfg.Node, cfg.Region, err)
	}
	own.Info("stopped")
	return nil
}
