package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"geomq/configs"
	"geomq/geo/certs"
	"geomq/geo/users"
	"geomq/internal/admin/apiserver"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

const (
	firstKey  configs.GossipKey = "MDEyMzQ1Njc4OWFiY2RlZg=="
	secondKey configs.GossipKey = "ZmVkY2JhOTg3NjU0MzIxMA=="
)

// writeLocalNode writes the configuration and the users file of a node, and returns the environment of its container.
func writeLocalNode(t *testing.T, dir, address string, key configs.GossipKey) map[string]string {
	t.Helper()
	for name, text := range map[string]string{
		"users.yaml": "{unlisted: refuse, users: [{name: ann, certificate: CN=ann, admin: admin}]}",
		"geomq.yaml": fmt.Sprintf(`{region: us-east, data: /data, users_file: users.yaml, listen: {admin: %q}, gossip: {key: %q},
  tls: {cert: node.crt, key: node.key, ca: ca.crt}, logs: [{name: ORDERS, topics: [orders]}]}`, address, string(key)),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return map[string]string{nodeConfigEnv: filepath.Join(dir, "geomq.yaml")}
}

func TestHealthCheckLogsInAsLocalNodeButOperationsDoNot(t *testing.T) {
	dir := t.TempDir()
	writeLocalNode(t, dir, "127.0.0.1:0", firstKey)
	id, certErr := certs.Load(newCertificate(t, dir, "node", certs.MaxLifetime, "127.0.0.1"))
	listed, usersErr := configs.LoadUsers(filepath.Join(dir, "users.yaml"))
	secret, keyErr := firstKey.Derived()
	if err := errors.Join(certErr, usersErr, keyErr); err != nil {
		t.Fatal(err)
	}
	secrets := func() [][]byte { return [][]byte{secret} }
	url := startAdmin(t, apiserver.Config{Identity: id, Verify: true, Secrets: secrets, Users: func() *users.Directory { return listed }})
	env := writeLocalNode(t, dir, strings.TrimPrefix(url, "https://"), firstKey)
	if r := newCLI(env).run(t.Context(), "region", "ls"); r.code != exitOK {
		t.Fatalf("exit code %d: %s", r.code, r.err)
	}
	contains(t, newCLI(env).run(t.Context(), "region", "drain", "us-east", "--yes", "--admin", url).err, "is not in the users file")
}

func TestNodeLoginFollowsGossipKey(t *testing.T) {
	dir := t.TempDir()
	secret := newCLI(writeLocalNode(t, dir, "127.0.0.1:0", firstKey)).nodeSecret()
	writeLocalNode(t, dir, "127.0.0.1:0", secondKey)
	must.Eventually(t, testkit.RequestTimeout, func() error {
		want, err := secondKey.Derived()
		if !bytes.Equal(secret(), want) {
			return errors.New("the secret is not that of the new key")
		}
		return err
	})
}
