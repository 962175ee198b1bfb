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

var (
	errNotFound = errors.New("not found")
	// errRefused marks an error that waiting does not resolve.
	errRefused = errors.New("refused")
)

// Client controls the StatefulSets and pods of one namespace.
type Client struct {
	http      *http.Client
	server    string
	namespace string
	tokenFile string // read for each request, because tokens rotate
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
	return &Client{
		http:      &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{TLSClientConfig: trust.Client()}},
		server:    "https://" + net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")),
		namespace: string(namespace),
		tokenFile: accountDir + "token",
	}, nil
}

type metadata struct {
	Name, UID           string
	Generation          int
	Labels, Annotations map[string]string
	DeletionTimestamp   time.Time
}

type statefulSet struct {
	Metadata metadata
	Spec     struct {
		Replicas, MinReadySeconds int
		Template                  struct{ Metadata metadata }
	}
	Status struct {
		ObservedGeneration int
		UpdateRevision     string
	}
}

type pod struct {
	Metadata metadata // only the name is set if the pod does not exist
	Status   struct {
		Phase      string
		Conditions []struct {
			Type, Status       string
			LastTransitionTime time.Time
		}
		ContainerStatuses []struct {
			Name  string
			State struct{ Running *struct{} }
		}
	}
}

func (c *Client) setPath(name string) string {
	return "/apis/apps/v1/namespaces/" + c.namespace + "/statefulsets/" + name
}

func (c *Client) podPath(name string) string {
	return "/api/v1/namespaces/" + c.namespace + "/pods/" + name
}

func (c *Client) statefulSet(ctx context.Context, name string) (set statefulSet, err error) {
	err = c.request(ctx, http.MethodGet, c.setPath(name), "", &set)
	return set, err
}

func (c *Client) patch(ctx context.Context, name, patch string) error {
	return c.request(ctx, http.MethodPatch, c.setPath(name), patch, nil)
}

// observe returns the state of a region. It fails until the controller has seen the last change of the StatefulSet.
func (c *Client) observe(ctx context.Context, name string) (*region, error) {
	set, err := c.statefulSet(ctx, name)
	if err != nil {
		return nil, err
	}
	if set.Status.ObservedGeneration < set.Metadata.Generation {
		return nil, errors.New("the controller has not processed the change of the StatefulSet")
	}
	r := &region{name: name, set: set}
	for ordinal := set.Spec.Replicas; ordinal >= 1; ordinal-- {
		p := pod{Metadata: metadata{Name: fmt.Sprintf("%s-%d", name, ordinal)}}
		if err := c.request(ctx, http.MethodGet, c.podPath(p.Metadata.Name), "", &p); err != nil && !errors.Is(err, errNotFound) {
			return nil, err
		}
		r.pods = append(r.pods, p)
	}
	return r, nil
}

// delete stops a pod. It fails if the pod has been replaced since it was observed.
func (c *Client) delete(ctx context.Context, p pod) error {
	options := fmt.Sprintf(`{"apiVersion":"v1","kind":"DeleteOptions","preconditions":{"uid":%q}}`, p.Metadata.UID)
	return c.request(ctx, http.MethodDelete, c.podPath(p.Metadata.Name), options, nil)
}

// request decodes the response into result, unless that is nil.
func (c *Client) request(ctx context.Context, method, path, body string, result any) error {
	token, err := os.ReadFile(c.tokenFile)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, method, c.server+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+string(token))
	request.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := c.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode < http.StatusMultipleChoices {
		if result == nil {
			return nil
		}
		return json.NewDecoder(response.Body).Decode(result)
	}
	reason, _ := io.ReadAll(io.LimitReader(response.Body, 1000)) // the status alone is also useful
	switch response.StatusCode {
	case http.StatusNotFound:
		return fmt.Errorf("%s: %w", path, errNotFound)
	case http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusUnprocessableEntity:
		return fmt.Errorf("%s %s: %w: %s: %s", method, path, errRefused, response.Status, reason)
	}
	return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, reason)
}
