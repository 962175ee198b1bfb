package lab

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"geomq/configs"
)

// Node is a `geomq server`. Its Process is replaced on each start.
type Node struct {
	Name string
	// NATS is host:port, Admin a URL.
	NATS, Admin string
	file        string
	*Process
}

// NewNode writes a node's configuration to dir. It does not start the node.
func NewNode(dir string, c *configs.Config) (*Node, error) {
	text, err := c.Marshal()
	if err != nil {
		return nil, err
	}
	n := &Node{Name: c.Node, NATS: c.Listen.NATS, Admin: "http://" + c.Listen.Admin, file: filepath.Join(dir, c.Node+".yaml")}
	return n, os.WriteFile(n.file, text, 0o600)
}

// Launch starts or restarts the node.
func (n *Node) Launch(program string) (err error) {
	n.Process, err = Start(program, "server", "-c", n.file)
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
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.Admin+"/readyz", nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("/readyz returned %s; last output:\n%s", response.Status, n.ShortOutput())
	}
	return nil
}
