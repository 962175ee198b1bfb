package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"

	"github.com/spf13/cobra"

	"geomq/internal/admin/api"
)

func newDashboard(a *app) *cobra.Command {
	var f connectionFlags
	var listen string
	cmd := &cobra.Command{
		Use:   "dashboard",
		Short: "Serve the dashboard locally, using this command's credentials",
		Long: `dashboard runs a local proxy for the dashboard that nodes serve at their admin
addresses, until Ctrl-C. It connects to the nodes with the certificate in
GEOMQ_CERT, GEOMQ_KEY and GEOMQ_CA and the login in GEOMQ_USER and
GEOMQ_PASSWORD, so the browser needs neither. It fails over between the nodes
listed in --admin.

Anyone who opens the printed address has the same rights as you.`,
		Example: `  geomq dashboard
  geomq dashboard --admin https://us-east-1.example.com:8300,https://eu-west-1.example.com:8300`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.serveDashboard(cmd.Context(), f, listen) },
	}
	f.flags(cmd)
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:8330", "loopback `ADDRESS` to listen on; port 0 picks a free port")
	return cmd
}

func (a *app) serveDashboard(ctx context.Context, w connectionFlags, listen string) error {
	if host, _, err := net.SplitHostPort(listen); err != nil || !net.ParseIP(host).IsLoopback() {
		return usagef("--listen must be a loopback address such as 127.0.0.1:8330, not %q: anyone who can reach it has your rights", listen)
	}
	d, err := a.find(ctx, w)
	if err != nil {
		return err
	}
	if _, err := fetchLogs(ctx, d, api.ScopeLocal, requestTimeout); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	var mu sync.Mutex // guards d
	node := func() string { mu.Lock(); defer mu.Unlock(); return d.node.URL() }
	gone := func(url string) {
		mu.Lock()
		defer mu.Unlock()
		if d.node.URL() == url {
			d = a.findAnother(ctx, w, d)
		}
	}
	ignoreBrokenPipes()
	key := rand.Text()
	server := &http.Server{Handler: d.login.Forward(key, d.secure, node, gone), ReadHeaderTimeout: requestTimeout}
	fmt.Fprintf(a.out, "dashboard of %s: http://%s/%s/\nPress Ctrl-C to stop.\n", node(), listener.Addr(), key)
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
