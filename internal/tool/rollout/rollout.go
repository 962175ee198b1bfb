package rollout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"geomq/geo/certs"
)

// accountDir has the credentials of a pod's service account.
const accountDir = "/var/run/secrets/kubernetes.io/serviceaccount/"

var errNotFound = errors.New("no such StatefulSet")

// Client controls the StatefulSets of one namespace.
type Client struct {
	http      *http.Client
	url       string // of the collection, with a trailing slash
	tokenFile string // read for each request, because tokens rotate
	interval  time.Duration
}

// InCluster returns a Client for the namespace of the pod in which the process runs.
func InCluster() (*Client, error) {
	namespace, err := os.ReadFile(accountDir + "namespace")
	if err != nil {
		return nil, fmt.Errorf("not in a pod with a service account: %w", err)
	}
	trust, err := certs.Load(certs.Files{CA: accountDir + "ca.crt"})
	if err != nil {
		return nil, err
	}
	server := net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))
	return &Client{
		http:      &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{TLSClientConfig: trust.Client()}},
		url:       fmt.Sprintf("https://%s/apis/apps/v1/namespaces/%s/statefulsets/", server, namespace),
		tokenFile: accountDir + "token",
		interval:  time.Second,
	}, nil
}

type statefulSet struct {
	Metadata struct{ Generation int }
	Spec     struct{ Replicas int }
	Status   struct{ ObservedGeneration, UpdatedReplicas, ReadyReplicas int }
}

// updated reports whether all pods have the current template and are ready.
func (s statefulSet) updated() bool {
	observed := s.Status.ObservedGeneration >= s.Metadata.Generation
	return observed && s.Status.UpdatedReplicas == s.Spec.Replicas && s.Status.ReadyReplicas == s.Spec.Replicas
}

// Hold keeps a change of the StatefulSet from restarting its pods. It does not hold one that has an unready pod: the change
// may be the repair, and helm upgrade --wait would wait for that pod before it runs the hook that calls Release.
func (c *Client) Hold(ctx context.Context, name string) error {
	set, err := c.request(ctx, http.MethodGet, name, "")
	switch {
	case errors.Is(err, errNotFound): // the upgrade creates it
		return nil
	case err != nil:
		return err
	case set.Status.ReadyReplicas < set.Spec.Replicas:
		_, err = c.setPartition(ctx, name, 0)
	default:
		_, err = c.setPartition(ctx, name, set.Spec.Replicas)
	}
	return err
}

// Release ends a hold, and blocks until all pods are updated and ready. It reports whether it had to wait for a pod.
func (c *Client) Release(ctx context.Context, name string) (waited bool, err error) {
	set, err := c.setPartition(ctx, name, 0)
	for err == nil && !set.updated() {
		if set.Status.ObservedGeneration >= set.Metadata.Generation {
			waited = true
		}
		select {
		case <-ctx.Done():
			return waited, ctx.Err()
		case <-time.After(c.interval):
		}
		set, err = c.request(ctx, http.MethodGet, name, "")
	}
	return waited, err
}

func (c *Client) setPartition(ctx context.Context, name string, partition int) (statefulSet, error) {
	patch := fmt.Sprintf(`{"spec":{"updateStrategy":{"rollingUpdate":{"partition":%d}}}}`, partition)
	return c.request(ctx, http.MethodPatch, name, patch)
}

func (c *Client) request(ctx context.Context, method, name, patch string) (set statefulSet, err error) {
	token, err := os.ReadFile(c.tokenFile)
	if err != nil {
		return set, err
	}
	request, err := http.NewRequestWithContext(ctx, method, c.url+name, strings.NewReader(patch))
	if err != nil {
		return set, err
	}
	request.Header.Set("Authorization", "Bearer "+string(token))
	request.Header.Set("Content-Type", "application/merge-patch+json")
	response, err := c.http.Do(request)
	if err != nil {
		return set, err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		err = json.NewDecoder(response.Body).Decode(&set)
		return set, err
	case http.StatusNotFound:
		return set, fmt.Errorf("%w: %s", errNotFound, name)
	}
	reason, _ := io.ReadAll(io.LimitReader(response.Body, 1000)) // the status alone is also useful
	return set, fmt.Errorf("%s StatefulSet %s: %s: %s", method, name, response.Status, reason)
}
