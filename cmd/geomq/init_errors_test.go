//go:build unix

package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func TestSetupGuideErrorsMatchTheOutput(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../docs/setup.md")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	c := newCLI(nil)
	inDir := func(names ...string) string { return filepath.Join(append([]string{dir}, names...)...) }
	initialise := func(flags ...string) result {
		return c.run(t.Context(), append([]string{"init", "--dir", dir}, flags...)...)
	}
	if r := initialise("--region", "us-east=127.0.0.11", "--region", "eu-west=127.0.0.12"); r.code != exitOK {
		t.Fatalf("%+v", r)
	}
	check := func(node string, change func(file string)) result {
		copied := filepath.Join(t.TempDir(), node)
		if err := os.CopyFS(copied, os.DirFS(inDir(node))); err != nil {
			t.Fatal(err)
		}
		change(copied)
		return c.run(t.Context(), "config", "check", filepath.Join(copied, "geomq.yaml"))
	}
	errorCases := map[string]func() result{
		"The service user does not own the gossip key": func() result { return checkAsOtherUser(t, inDir("us-east-1"), "gossip.key") },
		"The service user does not own the TLS key":    func() result { return checkAsOtherUser(t, inDir("us-east-1"), "node.key") },
		"The certificate does not cover the advertised host": func() result {
			return check("us-east-1", func(copied string) {
				file := filepath.Join(copied, "geomq.yaml")
				text, err := os.ReadFile(file)
				must.NoError(t, err)
				must.NoError(t, os.WriteFile(file, []byte(strings.ReplaceAll(string(text), "127.0.0.11", "127.0.0.99")), 0o600))
			})
		},
		"The node has another region's certificate": func() result {
			return check("us-east-1", func(copied string) {
				for _, name := range []string{"node.crt", "node.key"} {
					text, err := os.ReadFile(inDir("eu-west-1", name))
					must.NoError(t, err)
					must.NoError(t, os.WriteFile(filepath.Join(copied, name), text, 0o600))
				}
			})
		},
		"A certificate of that name already exists": func() result {
			c.run(t.Context(), "cert", "billing", "--dir", inDir("authority"))
			return c.run(t.Context(), "cert", "billing", "--dir", inDir("authority"))
		},
		"All hosts already have nodes": func() result { return initialise("--region", "us-east=127.0.0.11") },
		"A host is listed twice in a region": func() result {
			return c.run(t.Context(), "init", "--dir", t.TempDir(), "--region", "us-east=127.0.0.11,127.0.0.11")
		},
	}
	_, table, _ := strings.Cut(string(guide), "| Cause | Message |\n|---|---|\n")
	for row := range strings.Lines(table) {
		cells := strings.Split(strings.Trim(row, "| \n"), " | ")
		if len(cells) != 2 {
			break
		}
		make := errorCases[cells[0]]
		if make == nil {
			t.Errorf("the test does not reproduce the error %q", cells[0])
			continue
		}
		delete(errorCases, cells[0])
		if r := make(); r.code == exitOK || !strings.Contains(r.err, strings.Trim(cells[1], "`")) {
			t.Errorf("%s: the guide says %s, the program\n%s", cells[0], cells[1], r.err)
		}
	}
	for mistake := range errorCases {
		t.Errorf("the guide does not list the error %q", mistake)
	}
}

// checkAsOtherUser runs config check on a copy of a node's directory, as a user who cannot read the given file. Root
// can read everything, so it switches to the user nobody.
func checkAsOtherUser(t *testing.T, node, file string) result {
	t.Helper()
	dir, err := os.MkdirTemp("", "geomq-init")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if above, err := os.Stat(filepath.Dir(dir)); err != nil || above.Mode()&0o001 == 0 {
		if err = errors.Join(err, os.Chmod(filepath.Dir(dir), 0o711)); err != nil {
			t.Fatal(err)
		}
	}
	program := filepath.Join(dir, "geomq")
	text, err := os.ReadFile(testkit.Binary(t))
	if err = errors.Join(err, os.CopyFS(dir, os.DirFS(node)), os.Chmod(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	syscall.ForkLock.RLock() // a child that another test forks meanwhile would hold it open for writing
	err = os.WriteFile(program, text, 0o755)
	syscall.ForkLock.RUnlock()
	cmd := exec.Command(program, "config", "check", filepath.Join(dir, "geomq.yaml"))
	if os.Getuid() == 0 {
		const nobody = 65534
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		for _, secret := range []string{"gossip.key", "node.key"} {
			err = errors.Join(err, os.Chmod(filepath.Join(dir, secret), 0o600)) // CopyFS does not preserve modes
			if secret != file {
				err = errors.Join(err, os.Chown(filepath.Join(dir, secret), nobody, nobody))
			}
		}
	} else {
		err = errors.Join(err, os.Chmod(filepath.Join(dir, file), 0))
	}
	if err != nil {
		t.Fatal(err)
	}
	output, err := cmd.CombinedOutput()
	if err != nil && cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return result{code: cmd.ProcessState.ExitCode(), err: string(output)}
}
