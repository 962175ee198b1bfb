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

	"geomq/admin"
)

func newDesk(a *app) *cobra.Command {
	var f where
	var listen string
	cmd := &cobra.Command{
		Use:   "desk",
		Short: "Show the page of a deployment in a browser, with this command's login",
		Long: `desk serves on this machine the page that nodes have at their admin addresses,
until Ctrl-C. It asks the nodes with the certificate that GEOMQ_CERT, GEOMQ_KEY
and GEOMQ_CA name, and as the user of GEOMQ_USER and GEOMQ_PASSWORD, so that the
browser needs neither, and goes on with another of the nodes that --admin lists
when one is gone.

Whoever opens the address that it prints has the same rights.`,
		Example: `  geomq desk
  geomq desk --admin https://us-east-1.example.com:8300,https://eu-west-1.example.com:8300`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.desk(cmd.Context(), f, listen) },
	}
	f.flags(cmd)
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:8330", "`ADDRESS` on loopback for the browser; port 0 takes a free one")
	return cmd
}

func (a *app) desk(ctx context.Context, w where, listen string) error {
	if host, _, err := net.SplitHostPort(listen); err != nil || !net.ParseIP(host).IsLoopback() {
		return usagef("--listen is an address of loopback, such as 127.0.0.1:8330, not %q: who reaches it has your rights", listen)
	}
	d, err := a.find(ctx, w)
	if err != nil {
		return err
	}
	if _, err := ask(ctx, d, admin.ScopeLocal, askTimeout); err != nil {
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
	key := rand.Text()
	server := &http.Server{Handler: d.login.Forward(key, d.secure, node, gone), ReadHeaderTimeout: askTimeout}
	fmt.Fprintf(a.out, "the page of %s: http://%s/%s/\nCtrl-C ends it.\n", node(), listener.Addr(), key)
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
