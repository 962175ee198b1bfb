//go:build slow && integration

package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/minio/minio-go/v7"

	"geomq/internal/sys"
	"geomq/internal/testkit/must"
)

// gateway is a real S3 server that stores objects as files.
const gateway = "github.com/versity/versitygw/cmd/versitygw@v1.8.0"

// programs is the directory in which the gateway is installed for the tests.
var programs = filepath.Join(os.TempDir(), fmt.Sprint("geomq-s3-", os.Getpid()))

func TestMain(m *testing.M) {
	code := m.Run()
	os.RemoveAll(programs)
	os.Exit(code)
}

// server runs the gateway in a process that can be killed and started again.
type server struct {
	t                       *testing.T
	program, address, files string
	process                 *exec.Cmd
}

func newServer(t *testing.T) *server {
	t.Helper()
	install := exec.Command("go", "install", gateway)
	install.Env = append(os.Environ(), "GOBIN="+programs)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s := &server{t: t, program: filepath.Join(programs, "versitygw"), files: t.TempDir()}
	if err := sys.ReserveAddresses(&s.address); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"buckets/backups", "about", "versions"} {
		if err := os.MkdirAll(filepath.Join(s.files, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	setAWSEnv(t, "http://"+s.address, "owl", "secret")
	s.start()
	t.Cleanup(s.kill)
	return s
}

func (s *server) start() {
	s.t.Helper()
	s.process = exec.Command(s.program, "--access", "owl", "--secret", "secret", "--port", s.address, "--quiet",
		"posix", "--sidecar", filepath.Join(s.files, "about"), "--versioning-dir", filepath.Join(s.files, "versions"), filepath.Join(s.files, "buckets"))
	s.process.Stdout, s.process.Stderr = s.t.Output(), s.t.Output()
	if err := s.process.Start(); err != nil {
		s.t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		conn, err := net.Dial("tcp", s.address)
		if err == nil {
			conn.Close()
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatal(err)
		}
	}
}

func (s *server) kill() {
	_ = s.process.Process.Kill() // fails if it was already killed
	_ = s.process.Wait()
}

func TestSlowS3Store(t *testing.T) {
	newServer(t)
	for _, address := range []string{"s3://backups/geomq/nightly/", "s3://backups"} {
		testStore(t, address, 70<<20)
	}
}

func TestSlowS3ListsMoreThanAPage(t *testing.T) {
	newServer(t)
	s := opened(t, "s3://backups/geomq")
	const all = 2_100
	names := make(chan string)
	var writers sync.WaitGroup
	for range 16 {
		writers.Go(func() {
			for name := range names {
				if err := s.Put(t.Context(), name, strings.NewReader(name), -1); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for i := range all {
		names <- fmt.Sprintf("log/%05d", i)
	}
	close(names)
	writers.Wait()
	found := list(t, s, "log/")
	if len(found) != all {
		t.Fatalf("%d of %d objects are listed", len(found), all)
	}
	for i, object := range found {
		if object != (Object{Name: fmt.Sprintf("log/%05d", i), Size: 9}) {
			t.Fatalf("%d is %v", i, object)
		}
	}
}

func TestSlowS3RemnantsAreRemovedOrRefused(t *testing.T) {
	newServer(t)
	ctx := t.Context()
	plain := opened(t, "s3://backups/geomq")
	put(t, plain, "data/a", []byte("a"))
	must.NoError(t, plain.Delete(ctx, "data/a"))
	if versions := must.Get(OldVersions(ctx, plain, "data/"))(t); len(versions) > 0 {
		t.Errorf("a bucket without versioning has %v", versions)
	}

	client := unwrapped(plain).(*bucket).client
	must.NoError(t, client.MakeBucket(ctx, "locking", minio.MakeBucketOptions{ObjectLocking: true}))
	s := opened(t, "s3://locking/geomq")
	for _, name := range []string{"data/deleted", "data/locked", "data/current", "other"} {
		put(t, s, name, []byte(name))
	}
	until := time.Now().Add(time.Hour)
	must.NoError(t, client.PutObjectRetention(ctx, "locking", "geomq/data/locked", minio.PutObjectRetentionOptions{Mode: new(minio.Compliance), RetainUntilDate: &until}))
	for _, name := range []string{"data/deleted", "data/locked", "other"} {
		must.NoError(t, s.Delete(ctx, name))
	}
	must.Get(client.NewMultipartUpload(ctx, "locking", "geomq/data/half", minio.PutObjectOptions{}))(t)

	remnants := func() []Remnant {
		return append(must.Get(OldVersions(ctx, s, "data/"))(t), must.Get(Unfinished(ctx, s, "data/"))(t)...)
	}
	var outcomes []string
	for _, r := range remnants() {
		err := r.Remove(ctx)
		outcomes = append(outcomes, fmt.Sprint(r.Name, " ", err == nil))
		if err != nil && !strings.Contains(err.Error(), "lock") {
			t.Errorf("%s: %v", r.Name, err)
		}
	}
	if got, want := strings.Join(outcomes, ", "), "data/deleted true, data/locked false, data/half true"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if left := remnants(); len(left) != 1 || string(get(t, s, "data/current")) != "data/current" {
		t.Errorf("left are %v", left)
	}
}

// meanwhile returns a reader of body that calls do once, after the given number of bytes.
func meanwhile(body []byte, after int, do func()) io.Reader {
	return io.MultiReader(bytes.NewReader(body[:after]), &once{do: do}, bytes.NewReader(body[after:]))
}

type once struct{ do func() }

func (o *once) Read([]byte) (int, error) { o.do(); return 0, io.EOF }

func TestSlowS3SurvivesServerRestart(t *testing.T) {
	server := newServer(t)
	s := opened(t, "s3://backups/geomq")
	body := noise(150 << 20)
	back := make(chan struct{})
	killed := func() {
		server.kill()
		time.AfterFunc(3*time.Second, func() { server.start(); close(back) })
	}
	if err := s.Put(t.Context(), "log", meanwhile(body, 100<<20, killed), -1); err != nil {
		t.Fatal(err)
	}
	<-back
	r, err := s.Get(t.Context(), "log")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	got := make([]byte, len(body))
	if _, err := io.ReadFull(r, got[:50<<20]); err != nil {
		t.Fatal(err)
	}
	server.kill()
	server.start()
	if _, err := io.ReadFull(r, got[50<<20:]); err != nil || !bytes.Equal(got, body) {
		t.Errorf("the object differs from what was put: %v", err)
	}
	if n, err := r.Read(got); n != 0 || err != io.EOF {
		t.Errorf("read %d bytes after the end, %v", n, err)
	}
}

// The parts of a failed upload are deleted, because they would be billed.
func TestSlowS3FailedUploadsAreAborted(t *testing.T) {
	newServer(t)
	b, err := openBucket(t.Context(), "backups/geomq", defaultTimeouts)
	if err != nil {
		t.Fatal(err)
	}
	uploads := func() (n int) {
		for upload := range b.client.ListIncompleteUploads(context.Background(), "backups", "", true) {
			if upload.Err != nil {
				t.Error(upload.Err)
			}
			n++
		}
		return n
	}
	lost := errors.New("the log was lost")
	ctx, end := context.WithCancel(t.Context())
	for want, last := range map[error]io.Reader{
		lost:                iotest.ErrReader(lost),
		io.ErrUnexpectedEOF: iotest.ErrReader(io.ErrUnexpectedEOF),
		context.Canceled:    &once{end},
	} {
		sent := 0
		start := meanwhile(noise(80<<20), 70<<20, func() { sent = uploads() })
		r := &source{ctx: ctx, r: io.MultiReader(start, last, strings.NewReader("more")), size: -1}
		if err := b.Put(ctx, "log", r, -1); !errors.Is(err, want) {
			t.Errorf("put: %v, want %v", err, want)
		}
		if left := uploads(); sent != 1 || left != 0 {
			t.Errorf("%d uploads meanwhile, %d are left", sent, left)
		}
		if ctx.Err() != nil {
			ctx, end = context.WithCancel(t.Context())
		}
	}
	end()
	absent(t, b, "log")
}

// heapWatcher records the peak heap size during reads.
type heapWatcher struct {
	io.Reader
	peak uint64
}

func (w *heapWatcher) Read(p []byte) (int, error) {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	w.peak = max(w.peak, memory.HeapAlloc)
	return w.Reader.Read(p)
}

func TestSlowS3UploadMemoryIsBounded(t *testing.T) {
	newServer(t)
	s := opened(t, "s3://backups/geomq")
	const size = 500 << 20
	runtime.GC() // exclude garbage from other tests
	r := &heapWatcher{Reader: io.LimitReader(rand.NewChaCha8([32]byte{}), size)}
	if err := s.Put(t.Context(), "log", r, -1); err != nil {
		t.Fatal(err)
	}
	if found := list(t, s, ""); len(found) != 1 || found[0].Size != size {
		t.Errorf("%v is there", found)
	}
	t.Logf("%d MiB", r.peak>>20)
	if r.peak > 150<<20 {
		t.Error("the peak heap size exceeds the limit")
	}
}

func TestSlowS3ErrorsNameTheCause(t *testing.T) {
	server := newServer(t)
	for name, c := range map[string]struct{ key, secret, address, want string }{
		"key":    {"hawk", "secret", "s3://backups", "access key"},
		"secret": {"owl", "wrong", "s3://backups", "secret key is wrong"},
		"bucket": {"owl", "secret", "s3://nobodys", "the bucket does not exist"},
	} {
		t.Setenv("AWS_ACCESS_KEY_ID", c.key)
		t.Setenv("AWS_SECRET_ACCESS_KEY", c.secret)
		if _, err := Open(t.Context(), c.address); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	server.kill()
	if _, err := Open(t.Context(), "s3://backups"); err == nil || !strings.Contains(err.Error(), "connection refused; check AWS_ENDPOINT_URL") {
		t.Errorf("with the server stopped: %v", err)
	}
}
