package groups

import (
	"bytes"
	"testing"
)

// A node of 0.5.0 hands pending messages over only to a region whose updates have this field.
func TestUpdatesAnnounceThatPendingMessagesAreCarried(t *testing.T) {
	if update := encode(Update{From: "us-east"}); !bytes.Contains(update, []byte(`"carries":true`)) {
		t.Errorf("the update is %s", update)
	}
}
