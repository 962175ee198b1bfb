package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCAReplacementRefusesStepsOutOfOrder(t *testing.T) {
	dir := t.TempDir()
	succeed(t, "init", "--dir", dir, "--region", "us=a.example.com", "--gateway", "us=g.example.com")
	succeed(t, "cert", "billing", "--dir", filepath.Join(dir, "authority"))
	old := identityIn(t, filepath.Join(dir, "us-1"), "node").Authorities().Issuer
	refused := func(step string, says ...string) {
		t.Helper()
		r := newCLI(nil).run(t.Context(), "cert", "--replace-ca", step, dir, "--force")
		if r.code != exitRefused {
			t.Fatalf("%s: %+v", step, r)
		}
		contains(t, r.err, says...)
	}
	// restorer returns a function that undoes later changes to a file, as if a step had been interrupted before it.
	restorer := func(name string) func() {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return func() {
			if err := os.WriteFile(filepath.Join(dir, name), text, 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	restoreCA, restoreCertificate := restorer("us-1/ca.crt"), restorer("authority/billing.crt")

	refused("issue", "--replace-ca trust")
	refused("finish", "--replace-ca trust")
	contains(t, succeed(t, "cert", "--replace-ca", "trust", dir), "us-1/ca.crt", "gateway.g.example.com/ca.crt", "client/ca.crt")
	refused("finish", "--replace-ca issue")
	restoreCA()
	refused("issue", "us-1/ca.crt", "--replace-ca trust")
	succeed(t, "cert", "--replace-ca", "trust", dir)
	succeed(t, "init", "--dir", dir, "--region", "eu=b.example.com")

	contains(t, succeed(t, "cert", "--replace-ca", "issue", dir, "--force"), "eu-1/node.crt", "gateway.crt", "client.crt", "billing.crt")
	restoreCertificate()
	refused("finish", "billing.crt", "--replace-ca issue")
	succeed(t, "cert", "--replace-ca", "issue", dir, "--force")
	succeed(t, "init", "--dir", dir, "--region", "ap=c.example.com")
	for range 2 {
		contains(t, succeed(t, "cert", "--replace-ca", "finish", dir, "--force"), "ap-1/ca.crt", "authority/ca.crt")
	}

	for directory, name := range map[string]string{
		"us-1": "node", "eu-1": "node", "ap-1": "node", "client": "client", "authority": "billing", "gateway.g.example.com": "gateway",
	} {
		if got := identityIn(t, filepath.Join(dir, directory), name).Authorities(); got.Issuer == old || got.Trusted != got.Issuer {
			t.Errorf("%s has %+v, and the old CA is %s", directory, got, old)
		}
	}
}

func TestCAReplacementRejectsWrongUsage(t *testing.T) {
	dir := t.TempDir()
	succeed(t, "cert", "a", "--dir", dir)
	for _, args := range [][]string{
		{"--replace-ca", "begin", dir},
		{"--replace-ca", "", dir},
		{"--replace-ca", "trust", filepath.Join(dir, "a.crt")},
		{"--replace-ca", "trust", dir, "--renew"},
		{"--replace-ca", "trust", dir, "--host", "a"},
		{"--renew", dir, "--force"},
	} {
		if r := newCLI(nil).run(t.Context(), append([]string{"cert"}, args...)...); r.code != exitUsage {
			t.Errorf("%q: %+v", args, r)
		}
	}
}
