package store

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// setAWSEnv points this process at a test server, and hides the developer's own AWS settings.
func setAWSEnv(t *testing.T, endpoint, key, secret string) {
	t.Helper()
	for _, name := range []string{
		"AWS_ENDPOINT_URL_S3", "AWS_DEFAULT_REGION", "AWS_REGION", "AWS_PROFILE", "AWS_SESSION_TOKEN", "AWS_ACCESS_KEY", "AWS_SECRET_KEY",
		"AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "HTTP_PROXY", "http_proxy",
		"AWS_ENDPOINT_URL_STS", "AWS_ROLE_ARN", "AWS_ROLE_SESSION_NAME", "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CA_BUNDLE",
	} {
		t.Setenv(name, "")
	}
	t.Setenv("HOME", t.TempDir())
	t.Setenv("AWS_ENDPOINT_URL", endpoint)
	t.Setenv("AWS_ACCESS_KEY_ID", key)
	t.Setenv("AWS_SECRET_ACCESS_KEY", secret)
}

// startS3 starts a server that handles all requests with one handler.
func startS3(t *testing.T, answer http.HandlerFunc) {
	t.Helper()
	server := httptest.NewServer(answer)
	t.Cleanup(server.Close)
	setAWSEnv(t, server.URL, "key", "secret")
	t.Setenv("AWS_REGION", "eu-west-1")
}

var shortTimeouts = timeouts{first: 100 * time.Millisecond, later: 100 * time.Millisecond, stall: 100 * time.Millisecond}

const emptyList = `<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>`

func TestS3ErrorsSuggestRemedies(t *testing.T) {
	for code, want := range map[string]string{
		"NoSuchBucket":          "create it",
		"AccessDenied":          "access is denied",
		"InvalidAccessKeyId":    "check AWS_ACCESS_KEY_ID",
		"SignatureDoesNotMatch": "the secret key is wrong",
		"RequestTimeTooSkewed":  "correct this machine's clock",
		"PermanentRedirect":     "set AWS_REGION",
		"ExpiredToken":          "expired",
		"SomethingElse":         "returned 403 SomethingElse: for a reason",
	} {
		startS3(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>for a reason</Message></Error>", code)
		})
		if _, err := openBucket(t.Context(), "backups/geomq", shortTimeouts); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", code, err)
		}
	}
}

func TestBusyServerIsRetried(t *testing.T) {
	var asked atomic.Int32
	startS3(t, func(w http.ResponseWriter, _ *http.Request) {
		if asked.Add(1) < 3 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, emptyList)
	})
	for _, region := range []string{"eu-west-1", ""} {
		asked.Store(0)
		t.Setenv("AWS_REGION", region)
		if _, err := openBucket(t.Context(), "backups", defaultTimeouts); err != nil || asked.Load() < 3 {
			t.Errorf("region %q, %d requests: %v", region, asked.Load(), err)
		}
	}
}

func TestFailingServerTimesOut(t *testing.T) {
	for name, answer := range map[string]http.HandlerFunc{
		"the server returned 503": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
		"timeout":                 func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
	} {
		startS3(t, answer)
		if _, err := openBucket(t.Context(), "backups", shortTimeouts); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestNonS3Servers(t *testing.T) {
	startS3(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>Welcome</html>") })
	if _, err := openBucket(t.Context(), "backups", shortTimeouts); err == nil || !strings.Contains(err.Error(), "not an S3 server") {
		t.Errorf("a web site: %v", err)
	}
	t.Setenv("AWS_ENDPOINT_URL", strings.Replace(os.Getenv("AWS_ENDPOINT_URL"), "http:", "https:", 1))
	if _, err := openBucket(t.Context(), "backups", shortTimeouts); err == nil || !strings.Contains(err.Error(), "HTTP response to HTTPS client") {
		t.Errorf("https where there is none: %v", err)
	}
	t.Setenv("AWS_ENDPOINT_URL", "127.0.0.1:1")
	if _, err := Open(t.Context(), "s3://backups"); err == nil || !strings.Contains(err.Error(), "https://host:port") {
		t.Errorf("an address without a scheme: %v", err)
	}
}

// Credentials come from the environment or from files. Without any, no request is sent.
func TestS3CredentialSources(t *testing.T) {
	var asked atomic.Value
	startS3(t, func(w http.ResponseWriter, r *http.Request) {
		asked.Store(r.Header.Get("Authorization"))
		fmt.Fprint(w, emptyList)
	})
	server := os.Getenv("AWS_ENDPOINT_URL")
	for _, name := range []string{"AWS_ENDPOINT_URL", "AWS_REGION", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
		t.Setenv(name, "")
	}
	dir := filepath.Join(os.Getenv("HOME"), ".aws")
	write(t, filepath.Join(dir, "config"), "[profile night]\r\nregion = eu-north-1\r\nendpoint_url = "+server+"\r\n")
	t.Setenv("AWS_PROFILE", "night")
	if _, err := Open(t.Context(), "s3://backups"); err == nil || !strings.Contains(err.Error(), "set AWS_ACCESS_KEY_ID") {
		t.Errorf("without keys: %v", err)
	}
	if asked.Load() != nil {
		t.Error("a request was sent without credentials")
	}
	write(t, filepath.Join(dir, "credentials"), "[night]\naws_access_key_id = owl\naws_secret_access_key = secret\n")
	if _, err := Open(t.Context(), "s3://backups"); err != nil {
		t.Fatal(err)
	}
	if who := asked.Load().(string); !strings.Contains(who, "Credential=owl/") || !strings.Contains(who, "/eu-north-1/") {
		t.Errorf("requested as %s", who)
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// After a broken connection, the rest of the same object version is requested.
func TestDownloadResumes(t *testing.T) {
	whole := noise(100_000)
	startS3(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("list-type") {
			fmt.Fprint(w, emptyList)
			return
		}
		from := 0
		if _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &from); err == nil && r.Header.Get("If-Match") != `"v1"` {
			t.Errorf("the range request does not pin the ETag: %v", r.Header)
		}
		w.Header().Set("ETag", `"v1"`)
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		w.Header().Set("Content-Length", fmt.Sprint(len(whole)-from))
		if from > 0 {
			w.WriteHeader(http.StatusPartialContent)
		}
		_, _ = w.Write(whole[from:min(from+30_000, len(whole))])
	})
	b, err := openBucket(context.Background(), "backups", defaultTimeouts)
	if err != nil {
		t.Fatal(err)
	}
	if got := get(t, b, "x"); string(got) != string(whole) {
		t.Errorf("got %d bytes of %d", len(got), len(whole))
	}
}

func TestOversizedAWSFilesAreRefused(t *testing.T) {
	large := filepath.Join(t.TempDir(), "large")
	write(t, large, strings.Repeat("\n", 5<<20))
	for _, variable := range []string{"AWS_CA_BUNDLE", "AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "AWS_WEB_IDENTITY_TOKEN_FILE"} {
		startS3(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
		t.Setenv("AWS_ACCESS_KEY_ID", "")
		t.Setenv("AWS_ROLE_ARN", "backups")
		t.Setenv(variable, large)
		if _, err := Open(t.Context(), "s3://backups"); err == nil || !strings.Contains(err.Error(), large+" is larger than") {
			t.Errorf("%s: %v", variable, err)
		}
	}
}
