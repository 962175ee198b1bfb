package configs

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestSecretsListsSecretFiles(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const key = "MDEyMzQ1Njc4OWFiY2RlZg=="
	write("hook", "https://hooks.example.com/1")
	file := write("geomq.yaml", "region: us-east\ndata: d\nusers_file: /etc/users.yaml\ntls: {cert: a.crt, key: a.key, ca: ca.crt}\ngossip: {key_file: gossip.key}\nalerts: {webhook: \"${file:hook}\"}\n")
	want := []string{filepath.Join(dir, "hook"), filepath.Join(dir, "gossip.key"), filepath.Join(dir, "a.key"), "/etc/users.yaml"}
	if got := Secrets(file); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
	t.Chdir(filepath.Dir(dir))
	near := filepath.Base(dir)
	if got := Secrets(filepath.Join(near, "geomq.yaml")); got[0] != filepath.Join(near, "hook") {
		t.Errorf("with a relative path: %q", got)
	}
	open := write("open.yaml", "region: us-east\ndata: d\ngossip: {key: "+key+"}\n")
	if got := Secrets(open); !slices.Equal(got, []string{open}) {
		t.Errorf("%q", got)
	}
	if got := Secrets(filepath.Join(dir, "none")); got != nil {
		t.Errorf("%q", got)
	}
}
