package lab

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"geomq/configs"
)

// Node is a `geomq server` of a Deployment. Its Process is nil before the first launch, and is replaced on each one.
type Node struct {
	Name string
	// NATS is host:port, Admin a URL.
	NATS, Admin string
	Config      *configs.Config
	*Process

	program, file string
	http          *http.Client
}

// Launch starts or restarts the node without waiting for it.
func (n *Node) Launch() (err error) {
	n.Process, err = Start(n.program, "server", "-c", n.file)
	return err
}

// AwaitReady blocks until the node's own logs are open. The error is ErrStuck or ctx's.
func (n *Node) AwaitReady(ctx context.Context) error {
	return Within(ctx, "node "+n.Name, n.Ready)
}

// Ready returns nil if the node's own logs are open, and otherwise the reason.
func (n *Node) Ready(ctx context.Context) error {
	if n.Ended() {
		return fmt.Errorf("it has exited; last output:\n%s", n.ShortOutput())
	}
	if _, err := n.Get(ctx, "/readyz"); err != nil {
		return fmt.Errorf("%w; last output:\n%s", err, n.ShortOutput())
	}
	return nil
}

// Get requests a path of the node's admin API.
func (n *Node) Get(ctx context.Context, path string) ([]byte, error) {
	return Get(ctx, n.http, n.Admin+path)
}

// Get returns the body at url, or an error unless the status is 200.
func Get(ctx context.Context, client *http.Client, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned %s: %s", url, response.Status, body)
	}
	return body, err
}
