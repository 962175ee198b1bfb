package node_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// beginTransaction sends a transactional message, as the Java client does.
func (c *remotingClient) beginTransaction(body, properties string, want int) *remoting.Command {
	c.t.Helper()
	fields := remoting.Fields{
		"a": "shop", "b": "orders", "f": fmt.Sprint(remoting.TransactionBegun),
		"i": "UNIQ_KEY\x01ID" + body + "\x02TRAN_MSG\x01true\x02" + properties,
	}
	return c.call(remoting.SendMessageV2, fields, body, want)
}

// firstProperties returns the properties of the first message of the topic orders.
func (c *remotingClient) firstProperties() (properties remoting.Fields) {
	c.t.Helper()
	pull := remoting.Fields{"consumerGroup": "reader", "topic": "orders", "queueOffset": "1", "maxMsgNums": "1", "sysFlag": "4", "subscription": "*"}
	testkit.Await(c.t, startTimeout, func(context.Context) error {
		message := c.call(remoting.LitePull, pull, "", remoting.Success, remoting.NoNewMessage).Body
		if len(message) == 0 {
			return errors.New("the topic is empty")
		}
		bodySize := binary.BigEndian.Uint32(message[84:])
		afterBody := message[88+bodySize:]
		afterTopic := afterBody[1+afterBody[0]:]
		properties = remoting.ParseProperties(string(afterTopic[2:]))
		return nil
	})
	return properties
}

// A client that forwards a message with TRAN_MSG begins a transaction that nobody ends. Without MSG_REGION, the Java client
// records no trace of a consumed message.
func TestRocketMQDeliversACommittedMessageAsAnOrdinaryOne(t *testing.T) {
	t.Parallel()
	c := newDeployment(t, withRocketMQ, "us-east").remoting("us-east")
	id := c.beginTransaction("paid", "MSG_REGION\x01elsewhere\x02", remoting.Success).Fields["transactionId"]
	c.call(remoting.EndTransaction, remoting.Fields{"transactionId": id, "commitOrRollback": fmt.Sprint(remoting.TransactionDone)}, "", remoting.Success)
	properties := c.firstProperties()
	if properties["UNIQ_KEY"] != "IDpaid" || properties["TRAN_MSG"] != "" {
		t.Errorf("got the properties %q, want those of the message without TRAN_MSG", properties)
	}
	if got := properties["MSG_REGION"]; got != "us-east" {
		t.Errorf("MSG_REGION is %q, want us-east", got)
	}
}

func TestRocketMQDoesNotCheckATransactionDuringItsImmunityTime(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	checks := make(chan *nats.Msg, 100)
	conn := w.client("us-east").Conn()
	must.Get(conn.ChanSubscribe("later-ask.shop", checks))(t)
	if err := conn.Flush(); err != nil {
		t.Fatal(err)
	}
	c := w.remoting("us-east")
	refusal := c.beginTransaction("forever", "CHECK_IMMUNITY_TIME_IN_SECONDS\x017200\x02", remoting.Unavailable)
	if !strings.Contains(refusal.Remark, "later") {
		t.Errorf("the refusal does not name the option: %s", refusal.Remark)
	}
	c.beginTransaction("immune", "CHECK_IMMUNITY_TIME_IN_SECONDS\x013000\x02", remoting.Success)
	c.beginTransaction("ordinary", "CHECK_IMMUNITY_TIME_IN_SECONDS\x01-1\x02", remoting.Success)
	c.conn.Close()

	// By the second check of the later message, the earlier one would have had its first.
	for range 2 {
		select {
		case check := <-checks:
			if !strings.Contains(string(check.Data), "IDordinary") {
				t.Fatalf("got the check %s", check.Data)
			}
		case <-time.After(startTimeout):
			t.Fatal("the transaction without immunity was not checked")
		}
	}
}
