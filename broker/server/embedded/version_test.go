package embedded

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
)

func TestUnknownServerVersionRefusesToStart(t *testing.T) {
	defer func(linked string) { serverVersion = linked }(serverVersion)
	serverVersion = "2.16.0"
	data := t.TempDir()
	e := New(Config{Name: "us-east-1", Cluster: "us-east", Data: data, Listen: "127.0.0.1:0", Log: slog.New(slog.DiscardHandler)})
	defer e.Close()
	err := e.Start(t.Context())
	if !errors.Is(err, ErrStart) || !strings.Contains(err.Error(), "built with nats-server 2.16.0") || !strings.Contains(err.Error(), "go get") {
		t.Errorf("Start() = %v", err)
	}
	if written, _ := os.ReadDir(data); len(written) > 0 {
		t.Errorf("the data directory has %v", written)
	}
}
