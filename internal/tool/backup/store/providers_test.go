package store

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// inProcess serves requests without opening a connection.
type inProcess http.HandlerFunc

func (p inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	w := httptest.NewRecorder()
	p(w, r)
	response := w.Result()
	response.Request = r
	return response, nil
}

// inProcessBucket returns a bucket whose client behaves as it does for host, and whose requests go to handler.
func inProcessBucket(t *testing.T, host string, handler inProcess) *bucket {
	t.Helper()
	client, err := minio.NewCore(host, &minio.Options{
		Creds: credentials.NewStaticV4("key", "secret", ""), Secure: true, Region: "auto",
		Transport: retryTransport{handler, defaultTimeouts.stall}, MaxRetries: 10_000,
	})
	if err != nil {
		t.Fatal(err)
	}
	return &bucket{client: client, name: "backups", timeouts: defaultTimeouts}
}

const googleHost = "storage.googleapis.com"

func TestLargeObjectsUseMultipartUploadsWithGoogle(t *testing.T) {
	for size, want := range map[int][]int{partSize: {partSize}, partSize + 1: {partSize, 1}} {
		var parts []int
		completed := ""
		b := inProcessBucket(t, googleHost, func(w http.ResponseWriter, r *http.Request) {
			switch query := r.URL.Query(); {
			case query.Has("partNumber"):
				sum := md5.New()
				n, _ := io.Copy(sum, r.Body)
				if r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum.Sum(nil)) {
					t.Errorf("part %s has a wrong Content-MD5", query.Get("partNumber"))
				}
				parts = append(parts, int(n))
				w.Header().Set("ETag", `"part"`)
			case query.Has("uploadId"):
				body, _ := io.ReadAll(r.Body)
				completed = string(body)
			}
			fmt.Fprint(w, "<Result><Bucket>backups</Bucket><UploadId>7</UploadId></Result>")
		})
		if err := b.Put(t.Context(), "log", bytes.NewReader(make([]byte, size)), -1); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(parts, want) || strings.Count(completed, "<Part>") != len(want) {
			t.Errorf("%d bytes were sent as %v and completed with %q", size, parts, completed)
		}
	}
}

func TestRetriesKeepTheirBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		requests, began := 0, time.Now()
		b := inProcessBucket(t, "s3.test", func(w http.ResponseWriter, _ *http.Request) {
			if requests++; requests > 200 {
				cancel()
			}
			w.WriteHeader(http.StatusServiceUnavailable)
		})
		err := b.Put(ctx, "log", strings.NewReader("x"), 1)
		if took := time.Since(began); err == nil || !strings.Contains(err.Error(), "503") || took < defaultTimeouts.later || took > defaultTimeouts.later+5*time.Second {
			t.Errorf("%d requests in %v: %v", requests, took, err)
		}
	})
}

func TestCompletionErrorsWithStatus200AreFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		completions, began := 0, time.Now()
		b := inProcessBucket(t, "s3.test", func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodDelete:
				w.WriteHeader(http.StatusNoContent)
			case r.Method == http.MethodPost && r.URL.Query().Has("uploadId"):
				if completions++; completions > 200 {
					cancel()
				}
				fmt.Fprint(w, " \n<Error><Code>InternalError</Code></Error>")
			default:
				fmt.Fprint(w, "<Result><UploadId>7</UploadId></Result>")
			}
		})
		err := b.Put(ctx, "log", bytes.NewReader(make([]byte, partSize)), partSize)
		if took := time.Since(began); err == nil || !strings.Contains(err.Error(), "InternalError") || took < defaultTimeouts.later || took > defaultTimeouts.later+5*time.Second {
			t.Errorf("%d completions in %v: %v", completions, took, err)
		}
	})
}

func TestLongRequestThatFailsIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := 0
		b := inProcessBucket(t, "s3.test", func(w http.ResponseWriter, _ *http.Request) {
			if requests++; requests == 1 {
				time.Sleep(2 * defaultTimeouts.later)
				w.WriteHeader(http.StatusInternalServerError)
			}
		})
		if err := b.Put(t.Context(), "log", strings.NewReader("x"), 1); err != nil {
			t.Error(err)
		}
	})
}

func TestListReportsArchivedObjects(t *testing.T) {
	old, recent := time.Now().AddDate(-1, 0, 0), time.Now()
	for _, c := range []struct {
		host, class        string
		modified           time.Time
		readable, archived bool
	}{
		{"s3.test", "STANDARD", old, true, false},
		{"s3.test", "GLACIER_IR", old, true, false},
		{"s3.test", "GLACIER", recent, false, true},
		{"s3.test", "GLACIER", old, true, true}, // temporarily restored
		{"s3.test", "DEEP_ARCHIVE", old, false, true},
		{"s3.test", "ColdArchive", old, false, true},
		{googleHost, "ARCHIVE", old, true, false},
		{"s3.test", "INTELLIGENT_TIERING", recent, true, false},
		{"s3.test", "INTELLIGENT_TIERING", old, true, false},
		{"s3.test", "INTELLIGENT_TIERING", old, false, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(recent))
			listing := true
			b := inProcessBucket(t, c.host, func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.URL.Query().Has("list-type"):
					fmt.Fprintf(w, "<ListBucketResult><Contents><Key>log</Key><Size>1</Size><StorageClass>%s</StorageClass><LastModified>%s</LastModified></Contents></ListBucketResult>",
						c.class, c.modified.UTC().Format(time.RFC3339))
				case r.Method == http.MethodHead:
					w.Header().Set("Last-Modified", c.modified.UTC().Format(http.TimeFormat))
					if !c.readable {
						w.Header().Set("X-Amz-Archive-Status", "ARCHIVE_ACCESS")
					}
				case listing:
					t.Errorf("%+v: List read the object, which resets its access tier", c)
					w.WriteHeader(http.StatusNotFound)
				case c.readable:
					w.Header().Set("Last-Modified", c.modified.UTC().Format(http.TimeFormat))
				default:
					w.WriteHeader(http.StatusForbidden)
					fmt.Fprint(w, "<Error><Code>InvalidObjectState</Code></Error>")
				}
			})
			if found := list(t, b, ""); len(found) != 1 || found[0].Archived != c.archived {
				t.Errorf("%+v: listed as %+v", c, found)
			}
			listing = false
			if _, err := b.Get(t.Context(), "log"); errors.Is(err, ErrArchived) == c.readable {
				t.Errorf("%+v: get: %v", c, err)
			}
		})
	}
}

// configure writes ~/.aws/config.
func configure(t *testing.T, text string) {
	t.Helper()
	write(t, filepath.Join(os.Getenv("HOME"), ".aws", "config"), text)
}

// The client only signs URLs here, so nothing is resolved or dialled.
func TestProfileSelectsEndpointAndAddressingStyle(t *testing.T) {
	const services = "[services local]\nsts =\n  endpoint_url = http://sts.test\ns3 =\n  endpoint_url = http://services.test # on premises\n"
	for _, c := range []struct{ name, variable, profile, config, want string }{
		{"services", "", "", "[default]\nservices = local\nendpoint_url = http://profile.test\n" + services, "http://services.test/backups/log"},
		{"services from Windows", "", "", "\ufeff" + strings.ReplaceAll("[default]\nservices = local\n"+services, "\n", "\r\n"), "http://services.test/backups/log"},
		{"variable first", "http://variable.test", "", "[default]\nservices = local\n" + services, "http://variable.test/backups/log"},
		{"other service", "", "", "[default]\nendpoint_url = http://profile.test\nsqs =\n  endpoint_url = http://sqs.test\n", "http://profile.test/backups/log"},
		{"nested in the profile", "", "", "[default]\ns3 =\n\tendpoint_url=http://nested.test\n", "http://nested.test/backups/log"},
		{"profile default", "", "", "[profile default]\nendpoint_url = http://profile.test\n", "http://profile.test/backups/log"},
		{"virtual", "http://s3.test", "night", "[profile  night]\ns3 =\n  addressing_style = virtual\n", "http://backups.s3.test/log"},
		{"virtual at an IP address", "http://127.0.0.1:9", "", "[default]\ns3 =\n  addressing_style = virtual\n", "http://127.0.0.1:9/backups/log"},
		{"path", "https://" + googleHost, "", "[default]\ns3 =\n  addressing_style = path\n", googleHost + "/backups/log"},
		{"unknown style", "http://s3.test", "", "[default]\ns3 =\n  addressing_style = dns\n", "use auto, path or virtual"},
		{"missing services", "http://s3.test", "", "[default]\nservices = lokal\n" + services, "has no [services lokal]"},
		{"missing profile", "http://s3.test", "nigth", "[profile night]\n", "has no [profile nigth]"},
		{"no scheme", "", "", "[default]\nendpoint_url = s3.test\n", `config is "s3.test"`},
	} {
		setAWSEnv(t, c.variable, "key", "secret")
		t.Setenv("AWS_REGION", "eu-west-1")
		t.Setenv("AWS_PROFILE", c.profile)
		configure(t, c.config)
		client, err := connect(time.Second, "")
		got := fmt.Sprint(err)
		if err == nil {
			u, err := client.PresignedGetObject(t.Context(), "backups", "log", time.Minute, nil)
			got = fmt.Sprint(u, err)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestKeysInTheEnvironmentNeedNoCredentialsFile(t *testing.T) {
	// A directory in place of the file is unreadable even for root.
	for name, path := range map[string]string{"malformed": "credentials", "unreadable": "credentials/file"} {
		t.Run(name, func(t *testing.T) {
			startS3(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, emptyList) })
			write(t, filepath.Join(os.Getenv("HOME"), ".aws", path), "[default\n")
			opened(t, "s3://backups")
			for _, c := range []struct{ profile, secret string }{{"night", "secret"}, {"", ""}} {
				t.Setenv("AWS_PROFILE", c.profile)
				t.Setenv("AWS_SECRET_ACCESS_KEY", c.secret)
				if _, err := Open(t.Context(), "s3://backups"); err == nil || !strings.Contains(err.Error(), "read "+os.Getenv("HOME")) {
					t.Errorf("%+v needs the file: got %v, want its read error", c, err)
				}
			}
		})
	}
}

func TestCABundleIsTrusted(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, emptyList) }))
	defer server.Close()
	setAWSEnv(t, server.URL, "key", "secret")
	t.Setenv("AWS_REGION", "eu-west-1")
	bundle := filepath.Join(t.TempDir(), "ca.pem")
	write(t, bundle, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	t.Setenv("AWS_CA_BUNDLE", bundle)
	if _, err := Open(t.Context(), "s3://backups"); err != nil {
		t.Error(err)
	}
}

// tokenService is an STS server that issues an access key named after the token.
type tokenService struct {
	mu        sync.Mutex
	refusals  []string // error codes for the next requests
	lifetime  time.Duration
	requests  int
	signature string // signature of the last S3 request
}

// startTokenService starts STS and S3 servers, and configures both endpoints and a role. It returns the path of the token.
func startTokenService(t *testing.T, s *tokenService) string {
	startS3(t, func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.signature = r.Header.Get("Authorization") + " " + r.Header.Get("X-Amz-Security-Token")
		fmt.Fprint(w, emptyList)
	})
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.requests++
		if r.FormValue("Action") != "AssumeRoleWithWebIdentity" || r.FormValue("RoleArn") != "arn:aws:iam::1:role/backup" || r.FormValue("RoleSessionName") != "nightly" {
			t.Errorf("STS received %v", r.Form)
		}
		if len(s.refusals) > 0 {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, "<ErrorResponse><Error><Code>%s</Code><Message>refused</Message></Error></ErrorResponse>", s.refusals[0])
			s.refusals = s.refusals[1:]
			return
		}
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>
			<AccessKeyId>key-%s</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>session</SessionToken><Expiration>%s</Expiration>
			</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`,
			r.FormValue("WebIdentityToken"), time.Now().Add(s.lifetime).UTC().Format(time.RFC3339))
	}))
	t.Cleanup(sts.Close)
	token := filepath.Join(t.TempDir(), "token")
	write(t, token, "first\n")
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL_STS": sts.URL, "AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "",
		"AWS_ROLE_ARN": "arn:aws:iam::1:role/backup", "AWS_ROLE_SESSION_NAME": "nightly", "AWS_WEB_IDENTITY_TOKEN_FILE": token,
	} {
		t.Setenv(name, value)
	}
	return token
}

func TestWebIdentity(t *testing.T) {
	expect := func(t *testing.T, s *tokenService, key string, requests int) {
		t.Helper()
		s.mu.Lock()
		defer s.mu.Unlock()
		if !strings.Contains(s.signature, "Credential="+key+"/") || requests > 0 && !strings.HasSuffix(s.signature, " session") || s.requests != requests {
			t.Errorf("after %d requests to STS, S3 received %q; want %d and %s", s.requests, s.signature, requests, key)
		}
	}
	t.Run("credentials are cached after a retry", func(t *testing.T) {
		s := &tokenService{lifetime: time.Hour, refusals: []string{"IDPCommunicationError"}}
		startTokenService(t, s)
		list(t, opened(t, "s3://backups"), "")
		expect(t, s, "key-first", 2)
	})
	t.Run("expired credentials are renewed with the current token", func(t *testing.T) {
		s := &tokenService{lifetime: -time.Hour}
		token := startTokenService(t, s)
		b := opened(t, "s3://backups")
		write(t, token, "second")
		list(t, b, "")
		expect(t, s, "key-second", 2)
	})
	t.Run("configured in the profile", func(t *testing.T) {
		s := &tokenService{lifetime: time.Hour}
		configured := "[default]\nrole_arn = arn:aws:iam::1:role/backup\nweb_identity_token_file = " + startTokenService(t, s)
		t.Setenv("AWS_ROLE_ARN", "")
		t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", "")
		configure(t, configured)
		opened(t, "s3://backups")
		expect(t, s, "key-first", 1)
	})
	t.Run("a profile's key has precedence", func(t *testing.T) {
		s := &tokenService{}
		startTokenService(t, s)
		configure(t, "[default]\naws_access_key_id = static\naws_secret_access_key = secret\n")
		opened(t, "s3://backups")
		expect(t, s, "static", 0)
	})
	t.Run("errors name the cause", func(t *testing.T) {
		token := startTokenService(t, &tokenService{refusals: []string{"AccessDenied"}})
		fails := func(want string) {
			t.Helper()
			if _, err := Open(t.Context(), "s3://backups"); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		fails("AccessDenied: refused; check the role's trust policy")
		t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", token+".missing")
		fails("check AWS_WEB_IDENTITY_TOKEN_FILE")
		t.Setenv("AWS_ROLE_ARN", "")
		fails("set AWS_ROLE_ARN")
	})
}
