package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// bucket stores objects in S3 or a compatible service.
type bucket struct {
	client   *minio.Core
	name     string
	prefix   string // empty, or ends with a slash
	timeouts timeouts
}

// timeouts bound how long failing requests are retried.
type timeouts struct {
	first time.Duration // during Open; short, because the endpoint may be mistyped
	later time.Duration
	stall time.Duration // timeout for a connection without progress
}

var defaultTimeouts = timeouts{first: 10 * time.Second, later: 2 * time.Minute, stall: time.Minute}

func openBucket(ctx context.Context, address string, l timeouts) (*bucket, error) {
	name, prefix, _ := strings.Cut(strings.TrimRight(address, "/"), "/")
	if prefix != "" {
		if err := validName(prefix); err != nil {
			return nil, err
		}
		prefix += "/"
	}
	b, err := openInRegion(ctx, name, prefix, "", l)
	if elsewhere, ok := errors.AsType[*regionError](err); ok {
		return openInRegion(ctx, name, prefix, elsewhere.region, l)
	}
	return b, err
}

// regionError is the answer of a server that names another region for the bucket. minio-go follows it only if no region
// is configured, but platforms such as EKS set AWS_REGION to their own.
type regionError struct {
	error
	region string
}

// wrongRegionCodes are the S3 error codes for a request to the wrong region.
var wrongRegionCodes = []string{"PermanentRedirect", "AuthorizationHeaderMalformed", "InvalidRegion", "IllegalLocationConstraintException"}

// openInRegion connects to a bucket and checks that it can be listed. An empty region stands for the configured one.
func openInRegion(ctx context.Context, name, prefix, region string, l timeouts) (*bucket, error) {
	client, err := connect(l.stall, region)
	if err != nil {
		return nil, err
	}
	b := &bucket{client: client, name: name, prefix: prefix, timeouts: timeouts{later: l.first}}
	if err := b.locate(ctx); err != nil {
		return nil, err
	}
	for _, err := range b.List(ctx, "") {
		if err != nil {
			return nil, err
		}
		break
	}
	b.timeouts = l
	return b, nil
}

// locate looks up the bucket's region if none is configured. minio-go does not retry this request itself.
func (b *bucket) locate(ctx context.Context) error {
	ctx, end := withRetryLimit(ctx, b.timeouts.later)
	defer end()
	for {
		_, err := b.client.GetBucketLocation(ctx, b.name)
		var urlErr *url.Error
		var answer minio.ErrorResponse
		networkError := errors.As(err, &urlErr)
		serverError := errors.As(err, &answer) && answer.StatusCode >= http.StatusInternalServerError
		transient := networkError || serverError
		if !transient || ctx.Err() != nil { // retryTransport delays the next request
			return b.explain(ctx, err)
		}
	}
}

func (b *bucket) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	d := &download{bucket: b, ctx: ctx, name: name}
	if err := d.open(); err != nil {
		return nil, err
	}
	return d, nil
}

func (b *bucket) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		ctx, end := withRetryLimit(ctx, b.timeouts.later)
		defer end()
		options := minio.ListObjectsOptions{Prefix: b.prefix + prefix, Recursive: true}
		for found := range b.client.ListObjectsIter(ctx, b.name, options) {
			if found.Err != nil {
				yield(Object{}, b.explain(ctx, found.Err))
				return
			}
			name := strings.TrimPrefix(found.Key, b.prefix)
			if validName(name) != nil { // web consoles create "name/" objects as directories
				continue
			}
			archived, err := b.archived(ctx, found)
			if !yield(Object{Name: name, Size: found.Size, Archived: archived}, err) || err != nil {
				return
			}
		}
		if ctx.Err() != nil {
			yield(Object{}, context.Cause(ctx))
		}
	}
}

// minTieringAge is the age before which S3 Intelligent-Tiering moves no object to an archive tier.
const minTieringAge = 90 * 24 * time.Hour

// archived reports whether a listed object is in a storage class that must be restored before it can be read. A
// temporarily restored object is still archived, because its readable copy expires.
func (b *bucket) archived(ctx context.Context, object minio.ObjectInfo) (bool, error) {
	switch class := strings.ToUpper(object.StorageClass); {
	case class == "GLACIER":
		return true, nil
	case strings.Contains(class, "ARCHIVE"): // Google's class ARCHIVE can be read at once
		return !s3utils.IsGoogleEndpoint(*b.client.EndpointURL()), nil
	case class != "INTELLIGENT_TIERING" || object.Size == 0 || time.Since(object.LastModified) < minTieringAge:
		return false, nil
	}
	// A listing does not show the tier. HEAD does, and unlike GET it is not an access that moves the object back to the
	// frequent tier. Its failure must not count against the listing's retry limit.
	ctx, end := withRetryLimit(ctx, b.timeouts.later)
	defer end()
	info, err := b.client.StatObject(ctx, b.name, object.Key, minio.StatObjectOptions{})
	if err = b.explain(ctx, err); errors.Is(err, fs.ErrNotExist) { // deleted since it was listed
		return false, nil
	}
	return info.Headers.Get("X-Amz-Archive-Status") != "", err
}

func (b *bucket) Delete(ctx context.Context, name string) error {
	ctx, end := withRetryLimit(ctx, b.timeouts.later)
	defer end()
	err := b.explain(ctx, b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{}))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (b *bucket) Close() error { return nil }

// advice maps S3 error codes to remedies.
var advice = map[string]string{
	"NoSuchBucket":                 "the bucket does not exist: create it, or set AWS_ENDPOINT_URL to the server that has it",
	"AccessDenied":                 "access is denied: the access key needs list, get, put and delete permissions",
	"InvalidAccessKeyId":           "the server does not know the access key: check AWS_ACCESS_KEY_ID or the profile, and AWS_ENDPOINT_URL",
	"SignatureDoesNotMatch":        "the secret key is wrong: check AWS_SECRET_ACCESS_KEY or the profile",
	"RequestTimeTooSkewed":         "the clocks of this machine and the server differ too much: correct this machine's clock",
	"AuthorizationHeaderMalformed": "the bucket is in another region: set AWS_REGION to it",
	"PathStyleDomainForbidden":     "the server needs the bucket's name in the host: set addressing_style = virtual under s3 in the profile",
	"PermanentRedirect":            "the bucket is in another region: set AWS_REGION to it",
}

// explain converts an S3 error to a sentinel error or an actionable message.
func (b *bucket) explain(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	var answer minio.ErrorResponse
	if !errors.As(err, &answer) {
		return err
	}
	if answer.Code == "NoSuchKey" {
		return fs.ErrNotExist
	}
	if answer.Code == "InvalidObjectState" {
		return ErrArchived
	}
	if answer.Region != "" && slices.Contains(wrongRegionCodes, answer.Code) {
		err := fmt.Errorf("the bucket is in region %s: set AWS_REGION to it, and check AWS_ENDPOINT_URL (%s at %s)", answer.Region, answer.Code, b.client.EndpointURL())
		return &regionError{err, answer.Region}
	}
	if hint := advice[answer.Code]; hint != "" {
		return fmt.Errorf("%s (%s at %s)", hint, answer.Code, b.client.EndpointURL())
	}
	return fmt.Errorf("%s returned %d %s: %s", b.client.EndpointURL(), answer.StatusCode, answer.Code, answer.Message)
}
