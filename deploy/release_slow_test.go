//go:build slow && packaging

package deploy

import (
	"context"
	"crypto/x509"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// releaseEnv names the directory that deploy/release wrote.
const releaseEnv = "GEOMQ_RELEASE"

// platforms lists the platforms that have a release binary.
var platforms = []string{"linux_amd64", "linux_arm64", "darwin_amd64", "darwin_arm64"}

// released returns the only release file that matches pattern.
func released(t *testing.T, pattern string) string {
	t.Helper()
	dir := os.Getenv(releaseEnv)
	if dir == "" {
		t.Skipf("run deploy/release DIR first, and name DIR in %s", releaseEnv)
	}
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(files) != 1 {
		t.Fatalf("%s in %s: %q, %v", pattern, dir, files, err)
	}
	return files[0]
}

func TestSlowReleaseOfOnePlatform(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PLATFORMS", "linux_mips")
	if out, err := exec.Command("./release", dir).CombinedOutput(); err == nil || !strings.Contains(string(out), "unknown platform") {
		t.Fatalf("%v: %s", err, out)
	}
	t.Setenv("PLATFORMS", "linux_amd64")
	t.Setenv(releaseEnv, dir)
	command(t, "./release", dir)
	for _, pattern := range []string{"*.tar.gz", "*_linux_amd64.tar.gz", "*.deb", "*.rpm"} {
		released(t, pattern)
	}
}

// The checksums must cover every file, each archive must match its platform, the native binary must work, and the SBOM
// must list its modules.
func TestSlowReleaseArchives(t *testing.T) {
	dir, to := filepath.Dir(released(t, "checksums.txt")), t.TempDir()
	files, err := os.ReadDir(dir)
	if checked := command(t, "sh", "-c", `cd "$0" && sha256sum -c checksums.txt`, dir); err != nil || strings.Count(checked, ": OK") != len(files)-1 {
		t.Errorf("of %d files these are checked:\n%s\n%v", len(files), checked, err)
	}
	sbom, err := os.ReadFile(released(t, "geomq_*_sbom.json"))
	if err != nil {
		t.Fatal(err)
	}
	required, err := os.ReadFile("../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	var own string
	for _, platform := range platforms {
		archive := released(t, "geomq_*_"+platform+".tar.gz")
		command(t, "tar", "-C", to, "-xzf", archive)
		program := filepath.Join(to, strings.TrimSuffix(filepath.Base(archive), ".tar.gz"), "geomq")
		info, err := buildinfo.ReadFile(program)
		if err != nil {
			t.Fatal(err)
		}
		system, arch, _ := strings.Cut(platform, "_")
		for _, want := range []debug.BuildSetting{{Key: "GOOS", Value: system}, {Key: "GOARCH", Value: arch}, {Key: "CGO_ENABLED", Value: "0"}} {
			if !slices.Contains(info.Settings, want) {
				t.Errorf("%s is not built with %v", archive, want)
			}
		}
		for _, module := range info.Deps {
			if !strings.Contains(string(required), module.Path+" "+module.Version) {
				t.Errorf("%s has %s %s, which is not the version in go.mod", archive, module.Path, module.Version)
			}
			if !strings.Contains(string(sbom), module.Path+"@"+module.Version) {
				t.Errorf("the list does not contain %s %s of %s", module.Path, module.Version, platform)
			}
		}
		if system == runtime.GOOS && arch == runtime.GOARCH {
			own = program
		}
	}
	version := strings.Split(filepath.Base(filepath.Dir(own)), "_")[1]
	if says := command(t, own, "version"); !strings.Contains(says, version) {
		t.Errorf("version %s printed %s", version, says)
	}
	data := filepath.Join(to, "data")
	dev := exec.Command(own, "dev", "--ports", "random", "--regions", "berlin", "--data", data)
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := errors.Join(dev.Process.Signal(syscall.SIGTERM), dev.Wait()); err != nil {
			t.Error(err)
		}
	}()
	testkit.Await(t, time.Minute, func(context.Context) error { _, err := os.Stat(data + "/dev.json"); return err })
	if out := command(t, own, "pub", "orders.created.42", "paid", "--dev", data); !strings.Contains(out, "ORDERS@berlin  offset 1 ") {
		t.Errorf("publishing printed %s", out)
	}
}

// The package is installed in a container where systemd runs the node. No later package operation may delete messages.
func TestSlowDebianPackage(t *testing.T) {
	deb := released(t, "geomq_*_"+runtime.GOARCH+".deb")
	m := boot(t)
	command(t, "cp", deb, filepath.Join(m.root, "root/geomq.deb"))
	message := func() {
		t.Helper()
		m.await(t, "geomq sub ORDERS --region berlin --from beginning --count 1", "paid")
	}
	pid := func() string { return m.mustRun(t, "systemctl show -P MainPID geomq") }

	m.mustRun(t, "dpkg --force-confold -i /root/geomq.deb")
	if out, _ := m.run("systemctl is-active geomq"); out != "inactive" {
		t.Errorf("before its region has a name the node is %s", out)
	}
	for _, unit := range []string{"geomq.service", "geomq-gateway.service"} {
		m.mustRun(t, "systemd-analyze verify --man=no "+unit)
		m.mustRun(t, "systemd-analyze security --offline=yes --threshold=20 "+unit)
	}
	m.mustRun(t, "sed -i 's/us-east/berlin/' /etc/geomq/geomq.yaml && systemctl enable --now geomq")
	m.await(t, "geomq pub orders.created.42 paid", "ORDERS@berlin  offset 1 ")
	message()
	if user := m.mustRun(t, "stat -c %U:%G:%a /proc/"+pid()+" /etc/geomq/geomq.yaml /var/lib/geomq"); user != "geomq:geomq:555\nroot:geomq:640\ngeomq:geomq:750" {
		t.Errorf("the process, its configuration and its data belong to\n%s", user)
	}

	running := pid()
	m.mustRun(t, "systemctl reload geomq")
	m.mustRun(t, "cp -p /etc/geomq/geomq.yaml /root && echo 'lgos: []' >> /etc/geomq/geomq.yaml")
	if out, err := m.run("systemctl reload geomq"); err == nil || !strings.Contains(m.journal(), "lgos") {
		t.Errorf("an invalid file was accepted, or its error is not named: %s\n%s", out, m.journal())
	}
	m.mustRun(t, "cp -p /root/geomq.yaml /etc/geomq")
	if running != pid() {
		t.Error("a reload has ended the node")
	}
	m.mustRun(t, "kill -9 "+running)
	message()

	running = pid()
	m.mustRun(t, `cd /root && dpkg-deb -R geomq.deb next && sed -i 's/^Version: .*/Version: 99.0.0/' next/DEBIAN/control &&
		sed -i 's/^# A log/# Each log/' next/etc/geomq/geomq.yaml && dpkg-deb -Znone -b next next.deb && dpkg --force-confold -i next.deb`)
	if running != pid() {
		t.Error("the upgrade restarted the node, which a rolling upgrade must control")
	}
	began := time.Now()
	m.mustRun(t, "systemctl restart geomq")
	t.Logf("a restart took %s", time.Since(began))
	message()

	m.mustRun(t, "dpkg --remove geomq")
	if out, err := m.run("pgrep -x geomq || test -e /usr/bin/geomq"); err == nil {
		t.Errorf("the program is still there: %s", out)
	}
	m.mustRun(t, "test -s /etc/geomq/geomq.yaml && dpkg --force-confold -i /root/geomq.deb && systemctl start geomq")
	message()

	if out := m.mustRun(t, "dpkg --purge geomq"); !strings.Contains(out, "the messages stay in /var/lib/geomq") {
		t.Errorf("the output of purge does not mention the messages: %s", out)
	}
	m.mustRun(t, "test ! -e /etc/geomq && dpkg --force-confold -i /root/geomq.deb && sed -i 's/us-east/berlin/' /etc/geomq/geomq.yaml && systemctl start geomq")
	message()
}

// The RPM must have the same files as the Debian package and must not delete messages either. The test runs on Debian,
// with rpm ignoring dependencies and a stub systemctl that logs its calls.
func TestSlowRPMPackage(t *testing.T) {
	needs(t, "rpm", "dpkg-deb", "mmdebstrap")
	arch := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH]
	pkg := released(t, "geomq-*."+arch+".rpm")
	lists := [2][]string{
		strings.Fields(command(t, "rpm", "-qp", "--qf", "[%{FILENAMES}:%{FILEGROUPNAME}\n]", pkg)),
		strings.Fields(command(t, "sh", "-c", `dpkg-deb -c "$0" | grep -v '^d.* root/root' | sed -E 's,^[^ ]+ [^/]+/([^ ]+) .* \./(.*[^/])/?$,/\2:\1,; s,vendor-completions,site-functions,'`, released(t, "geomq_*_"+runtime.GOARCH+".deb"))),
	}
	for i := range lists {
		slices.Sort(lists[i])
	}
	if !slices.Equal(lists[0], lists[1]) || len(lists[0]) < 50 {
		t.Errorf("the packages differ:\n%q\n%q", lists[0], lists[1])
	}

	root := filepath.Join(t.TempDir(), "root")
	command(t, "sh", "-c", `. /etc/os-release && mmdebstrap --quiet --variant=essential --include=passwd "$VERSION_CODENAME" "$0"`, root)
	in := func(line string) string { return command(t, "chroot", root, "sh", "-c", line) }
	rpm := func(args ...string) string {
		return command(t, "rpm", append([]string{"--root", root, "--nodeps", "--force-debian"}, args...)...)
	}
	checkSystemctl := func(want string) {
		t.Helper()
		if got := in("cat /calls; : > /calls"); got != want {
			t.Errorf("systemctl calls:\n%s\nwant:\n%s", got, want)
		}
	}
	in(`mkdir -p /run/systemd/system && printf '#!/bin/sh\necho "$*" >> /calls\n' > /usr/bin/systemctl && chmod +x /usr/bin/systemctl`)

	rpm("-i", pkg)
	checkSystemctl("daemon-reload\nis-active --quiet geomq\nis-active --quiet geomq-gateway")
	if owners := in("stat -c %U:%G:%a /etc/geomq /etc/geomq/geomq.yaml /var/lib/geomq"); owners != "root:geomq:750\nroot:geomq:640\ngeomq:geomq:750" {
		t.Errorf("configuration and data belong to\n%s", owners)
	}
	in("geomq config check /etc/geomq/geomq.yaml")
	in("sed -i s/us-east/berlin/ /etc/geomq/geomq.yaml && install -o geomq -g geomq -m 600 /etc/hostname /var/lib/geomq/messages")
	kept := func(configuration string) {
		t.Helper()
		in("grep -q berlin " + configuration + ` && test "$(stat -c %U /var/lib/geomq/messages)" = geomq`)
	}

	rpm("-U", later(t, root))
	checkSystemctl("daemon-reload\nis-active --quiet geomq\nis-active --quiet geomq-gateway\ndaemon-reload") // the node keeps running
	kept("/etc/geomq/geomq.yaml")
	in("grep -q '# Each log' /etc/geomq/geomq.yaml.rpmnew")

	if out := rpm("-e", "geomq"); !strings.Contains(out, "the messages stay in /var/lib/geomq") {
		t.Errorf("the output of remove does not mention the messages: %s", out)
	}
	checkSystemctl("disable --now geomq geomq-gateway\ndaemon-reload")
	kept("/etc/geomq/geomq.yaml.rpmsave")
	in("test ! -e /usr/bin/geomq")
	rpm("-i", pkg)
	kept("/etc/geomq/geomq.yaml.rpmsave")
}

// later builds a newer package, with a different default configuration, from the files installed in root.
func later(t *testing.T, root string) (pkg string) {
	t.Helper()
	to := t.TempDir()
	command(t, "sh", "-ec", `
		export VERSION=99.0.0 ARCH=`+runtime.GOARCH+` FILES=$1
		cd "$0" && mkdir "$1/linux_$ARCH" "$1/completion"
		cp usr/bin/geomq "$1/linux_$ARCH" && cp -R usr/share/man/man1 "$1/man" && cp usr/share/doc/geomq/copyright "$1/licenses.txt"
		cp usr/share/bash-completion/completions/geomq "$1/completion/geomq.bash"
		cp usr/share/fish/vendor_completions.d/geomq.fish "$1/completion" && cp usr/share/zsh/site-functions/_geomq "$1/completion/geomq.zsh"
		cd "$OLDPWD/.." && sed 's/^# A log/# Each log/' deploy/packages/geomq.yaml > "$1/geomq.yaml"
		sed "s,deploy/packages/geomq.yaml,$1/geomq.yaml," deploy/packages/nfpm.yaml > "$1/nfpm.yaml"
		go tool -modfile=tools.mod nfpm package -f "$1/nfpm.yaml" -p rpm -t "$1/later.rpm"`, root, to)
	return filepath.Join(to, "later.rpm")
}

// The image must run with its own entrypoint, as non-root, with its data in /data.
func TestSlowImageRunsAsNonRoot(t *testing.T) {
	needs(t, "buildah")
	image, dir := released(t, "geomq_*_image.tar"), t.TempDir()
	buildah := func(args ...string) *exec.Cmd {
		return exec.Command("buildah", append([]string{"--root", dir + "/store", "--runroot", dir + "/run", "--storage-driver", "vfs"}, args...)...)
	}
	out, err := buildah("from", "--quiet", "oci-archive:"+image).Output()
	if err != nil {
		t.Fatal(err)
	}
	container := strings.TrimSpace(string(out))
	if out, err = buildah("inspect", container).Output(); err != nil {
		t.Fatal(err)
	}
	var says struct {
		OCIv1 struct {
			Config struct{ Entrypoint, Cmd []string }
		}
	}
	if err := json.Unmarshal(out, &says); err != nil {
		t.Fatal(err)
	}

	admin, file := testkit.FreePort(t), dir+"/geomq.yaml"
	text := fmt.Sprintf("region: berlin\ndata: /data\nlisten: {nats: %q, gossip: %q, admin: %q}\nlogs: [{name: ORDERS, topics: [orders.>]}]\n", testkit.FreePort(t), testkit.FreePort(t), admin)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) *exec.Cmd {
		return buildah(slices.Concat([]string{"run", "--isolation", "chroot", "-v", file + ":/etc/geomq/geomq.yaml:ro", container, "--"}, says.OCIv1.Config.Entrypoint, args)...)
	}
	var log strings.Builder
	node := run(says.OCIv1.Config.Cmd...)
	node.Stderr, node.SysProcAttr = &log, &syscall.SysProcAttr{Setpgid: true}
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	stop := func() {
		syscall.Kill(-node.Process.Pid, syscall.SIGTERM)
		node.Wait()
	}
	defer stop()
	testkit.Await(t, time.Minute, func(context.Context) error {
		out, err := run("pub", "orders.created.42", "paid", "--admin", "http://"+admin).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "ORDERS@berlin") {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	out, err = buildah("mount", container).Output()
	if err != nil {
		t.Fatal(err)
	}
	data := strings.TrimSpace(string(out)) + "/data"
	if owner := command(t, "stat", "-c", "%u:%g", data); owner != "65532:65532" {
		t.Errorf("/data belongs to %s", owner)
	}
	// Without them, HTTPS webhooks and S3 fail. This is the first path that Go tries on Linux.
	roots, err := os.ReadFile(filepath.Dir(data) + "/etc/ssl/certs/ca-certificates.crt")
	if err != nil || !x509.NewCertPool().AppendCertsFromPEM(roots) {
		t.Errorf("the image has no CA certificates: %v", err)
	}
}
