package store

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
)

// On EKS, AWS_REGION is the cluster's region, and backups usually go to another one.
func TestBucketMayBeInAnotherRegionThanConfigured(t *testing.T) {
	for code, status := range map[string]int{
		"PermanentRedirect":                  http.StatusMovedPermanently,
		"AuthorizationHeaderMalformed":       http.StatusBadRequest,
		"IllegalLocationConstraintException": http.StatusBadRequest,
	} {
		startS3(t, func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.Header.Get("Authorization"), "/us-west-2/") {
				fmt.Fprint(w, emptyList)
				return
			}
			w.Header().Set("X-Amz-Bucket-Region", "us-west-2")
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
		})
		b, err := openBucket(t.Context(), "backups", defaultTimeouts)
		if err != nil {
			t.Errorf("%s: %v", code, err)
			continue
		}
		for _, err := range b.List(t.Context(), "") {
			t.Errorf("%s, after Open: %v", code, err)
		}
	}
}

func TestEndpointWithAPathIsRefused(t *testing.T) {
	startS3(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, emptyList) })
	server := os.Getenv("AWS_ENDPOINT_URL")
	for path, refused := range map[string]bool{"/": false, "/storage/v1": true} {
		t.Setenv("AWS_ENDPOINT_URL", server+path)
		if _, err := Open(t.Context(), "s3://backups"); (err != nil) != refused {
			t.Errorf("%s: %v", path, err)
		}
	}
}
