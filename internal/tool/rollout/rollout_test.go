package rollout

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

// state returns a StatefulSet of three replicas in its second generation.
func state(observed, updated, ready int) string {
	return fmt.Sprintf(`{"metadata":{"generation":2},"spec":{"replicas":3},
		"status":{"observedGeneration":%d,"updatedReplicas":%d,"readyReplicas":%d}}`, observed, updated, ready)
}

// serve returns a Client whose server gives the responses in order, and then 404. The channel has the requests' bodies.
func serve(t *testing.T, responses ...string) (*Client, chan string) {
	bodies := make(chan string, len(responses))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		i := len(bodies)
		if i == len(responses) {
			http.NotFound(w, r)
			return
		}
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
		io.WriteString(w, responses[i])
	}))
	t.Cleanup(server.Close)
	return &Client{http: server.Client(), url: server.URL + "/", tokenFile: os.DevNull}, bodies
}

func TestOnlyReadyStatefulSetsAreHeld(t *testing.T) {
	for ready, want := range map[int]string{3: `"partition":3`, 2: `"partition":0`} {
		c, bodies := serve(t, state(2, 3, ready), state(2, 3, ready))
		if err := c.Hold(t.Context(), "us-east"); err != nil || len(bodies) != 2 {
			t.Fatalf("%d requests: %v", len(bodies), err)
		}
		<-bodies
		if patch := <-bodies; !strings.Contains(patch, want) {
			t.Errorf("with %d ready pods, the patch is %s", ready, patch)
		}
	}
}

func TestNewStatefulSetNeedsNoHold(t *testing.T) {
	c, _ := serve(t)
	if err := c.Hold(t.Context(), "us-east"); err != nil {
		t.Error(err)
	}
}

func TestReleaseWaitsForUpdatedAndReadyPods(t *testing.T) {
	for want, responses := range map[bool][]string{
		true:  {state(1, 3, 3), state(2, 0, 3), state(2, 3, 2), state(2, 3, 3)},
		false: {state(1, 3, 3), state(2, 3, 3)},
	} {
		c, bodies := serve(t, responses...)
		waited, err := c.Release(t.Context(), "us-east")
		if err != nil || waited != want || len(bodies) != len(responses) {
			t.Errorf("waited is %v after %d of %d responses: %v", waited, len(bodies), len(responses), err)
		}
	}
}
