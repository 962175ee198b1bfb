package node_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit"
)

// These tests send the requests of mqadmin and rocketmq-exporter.

var billingOnOrders = remoting.Fields{"consumerGroup": "billing", "topic": "orders"}

// awaitBody repeats a request until it succeeds with a body that contains all the wanted texts.
func (c *remotingClient) awaitBody(code int, fields remoting.Fields, want ...string) {
	c.t.Helper()
	testkit.Await(c.t, startTimeout, func(context.Context) error {
		response, err := c.try(code, fields, "")
		if err != nil {
			return err
		}
		for _, text := range want {
			if response.Code != remoting.Success || !strings.Contains(string(response.Body), text) {
				return fmt.Errorf("request %d returned code %d, %q and %q; want %s", code, response.Code, response.Remark, response.Body, text)
			}
		}
		return nil
	})
}

// awaitProgress waits until billing has these offsets in queue 0 of a region.
func (c *remotingClient) awaitProgress(region string, end, committed int) {
	c.t.Helper()
	c.awaitBody(remoting.ConsumeStats, billingOnOrders,
		fmt.Sprintf(`{"brokerName":%q,"queueId":0,"topic":"orders"}:{"brokerOffset":%d,"consumerOffset":%d,`, region, end, committed))
}

func pushHeartbeat(group string) string {
	return `{"clientID":"10.0.0.7@shop","consumerDataSet":[{"groupName":"` + group + `","consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING",
		"consumeFromWhere":"CONSUME_FROM_FIRST_OFFSET","subscriptionDataSet":[{"topic":"orders","subString":"*"}]}]}`
}

// search returns the bodies of the messages that a search of the topic orders finds, separated by spaces.
func (c *remotingClient) search(fields remoting.Fields) string {
	c.t.Helper()
	fields["topic"] = "orders"
	if fields["maxNum"] == "" {
		fields["maxNum"] = "64"
	}
	return messageBodies(c.call(remoting.QueryMessage, fields, "", remoting.Success, remoting.NoMatch))
}

func messageBodies(response *remoting.Command) string {
	var bodies []string
	for b := response.Body; len(b) > 0; b = b[binary.BigEndian.Uint32(b):] {
		bodies = append(bodies, string(b[88:][:binary.BigEndian.Uint32(b[84:])]))
	}
	return strings.Join(bodies, " ")
}

// locationOf returns the fields that ask for the message of a send response.
func locationOf(t *testing.T, sent *remoting.Command) remoting.Fields {
	location, err := strconv.ParseInt(sent.Fields["msgId"][16:], 16, 64)
	if err != nil {
		t.Fatal(err)
	}
	return remoting.Fields{"offset": fmt.Sprint(location)}
}

// nextMillisecond returns a timestamp that is after all earlier messages, and not after any later one.
func nextMillisecond() string {
	next := time.Now().Truncate(time.Millisecond).Add(time.Millisecond)
	time.Sleep(time.Until(next))
	return fmt.Sprint(next.UnixMilli())
}

func TestRocketMQReportsOffsetsLagAndClients(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	c, tool := w.remoting("us-east"), w.remoting("us-east")
	c.send("1", "")
	q := c.consume("billing", false)
	q.receive("1")
	q.commit()
	c.send("2", "")
	c.send("3", "")

	tool.awaitProgress("us-east", 4, 2)
	tool.awaitBody(remoting.TopicStats, billingOnOrders, `{"brokerName":"us-east","queueId":0,"topic":"orders"}:{"minOffset":1,"maxOffset":4,"lastUpdateTimestamp":1`)
	tool.awaitBody(remoting.TopicStats, remoting.Fields{"topic": "%RETRY%billing"}, `"maxOffset":0`)
	tool.awaitBody(remoting.TopicConfig, billingOnOrders, `"readQueueNums":1`)
	tool.awaitBody(remoting.TopicList, nil, `["%RETRY%billing","orders"]`)
	tool.awaitBody(remoting.GroupsOfTopic, billingOnOrders, `["billing"]`)
	tool.awaitBody(remoting.GroupsOfTopic, remoting.Fields{"topic": "other"}, `[]`)
	tool.awaitBody(remoting.ConsumeStats, remoting.Fields{"consumerGroup": "billing", "topic": "other"}, `"offsetTable":{}`)
	tool.awaitBody(remoting.BrokerStatus, nil, `"brokerActive":"true"`, `"msgPutTotal":"3"`, `"msgGetTotal":"1"`, `"earliestMessageTimeStamp":"1`)
	tool.call(remoting.BrokerRates, nil, "", remoting.SystemError)

	tool.awaitBody(remoting.ConsumerConnection, billingOnOrders, `"clientId":"127.0.0.1:`, `"language":"JAVA"`, `"messageModel":"CLUSTERING"`, `"subString":"*"`)
	c.call(remoting.Unregister, billingOnOrders, "", remoting.Success)
	tool.call(remoting.ConsumerConnection, billingOnOrders, "", remoting.NoConsumer)
}

func TestRocketMQFindsMessages(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	c := w.remoting("us-east")
	first := c.send("1", "KEYS\x01a b\x02")
	between := nextMillisecond()
	w.publish(w.client("us-east"), 1100) // more than the first window of a search
	c.send("2", "KEYS\x01b ab\x02TAGS\x01paid\x02")
	c.send("3", "KEYS\x01 \tü/+\x02") // it cannot be a header
	delayed := c.send("4", "TIMER_DELAY_SEC\x01600\x02")

	for _, test := range []struct {
		fields remoting.Fields
		want   string
	}{
		{remoting.Fields{"key": "a"}, "1"},
		{remoting.Fields{"key": "b"}, "2 1"},
		{remoting.Fields{"key": "b", "maxNum": "1"}, "2"},
		{remoting.Fields{"key": "b", "beginTimestamp": between, "endTimestamp": "9223372036854775807"}, "2"},
		{remoting.Fields{"key": "b", "beginTimestamp": "1", "endTimestamp": "2"}, ""},
		{remoting.Fields{"key": "\tü/+"}, "3"},
		{remoting.Fields{"key": "ID2"}, ""},
		{remoting.Fields{"key": "ID2", "_UNIQUE_KEY_QUERY": "true"}, "2"},
		{remoting.Fields{"key": "paid", "indexType": "T"}, "2"},
	} {
		if got := c.search(test.fields); got != test.want {
			t.Errorf("the search for %v found %q, want %q", test.fields, got, test.want)
		}
	}
	for want, sent := range map[string]*remoting.Command{"1": first, "4": delayed} {
		if got := messageBodies(c.call(remoting.ViewMessage, locationOf(t, sent), "", remoting.Success)); got != want {
			t.Errorf("the offset ID of message %s identifies %q", want, got)
		}
	}
	c.call(remoting.ViewMessage, remoting.Fields{"offset": "1"}, "", remoting.SystemError)
}

func TestRocketMQResetsPausesAndDeletesGroups(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	c, tool := w.remoting("us-east"), w.remoting("us-east")
	reset := func(want int, fields remoting.Fields) *remoting.Command {
		t.Helper()
		fields["group"], fields["topic"] = "billing", "orders"
		return tool.call(remoting.ResetOffset, fields, "", want)
	}
	reset(remoting.NoGroup, remoting.Fields{"timestamp": "0", "isForce": "true"})
	tool.call(remoting.UpdateGroup, nil, `{"groupName":"billing","consumeEnable":true}`, remoting.Success)
	tool.call(remoting.UpdateGroup, nil, `{"groupName":"billing","consumeEnable":false}`, remoting.NoGroup)
	c.send("1", "")
	between := nextMillisecond()
	c.send("2", "")
	q := c.consume("billing", false)
	q.receive("1", "2")
	q.commit()
	tool.awaitProgress("us-east", 3, 3)

	if got := string(reset(remoting.Success, remoting.Fields{"timestamp": between, "queueId": "-1", "offset": "-1"}).Body); !strings.Contains(got, `"topic":"orders"}:2}`) {
		t.Errorf("the new offsets are %s", got)
	}
	q.receive("2")
	w.awaitEvent("us-east", "us-east", "requested at the RocketMQ listener")
	c.call(remoting.Unregister, billingOnOrders, "", remoting.Success)
	tool.call(remoting.UpdateOffset, remoting.Fields{"consumerGroup": "billing", "topic": "orders", "commitOffset": "1"}, "", remoting.Success)
	reset(remoting.Success, remoting.Fields{"queueId": "0", "offset": "1"})
	if got := tool.call(remoting.QueryOffset, billingOnOrders, "", remoting.Success).Fields["offset"]; got == "1" {
		t.Error("the commit that mqadmin sends before it resets a queue has replaced the group")
	}
	tool.awaitProgress("us-east", 3, 1)
	reset(remoting.SystemError, remoting.Fields{"queueId": "1", "offset": "1"})
	reset(remoting.SystemError, remoting.Fields{"timestamp": "-1", "isForce": "false"})
	reset(remoting.Success, remoting.Fields{"timestamp": "-1", "isForce": "true"})
	tool.awaitProgress("us-east", 3, 3)

	for _, enabled := range []bool{false, true} {
		tool.call(remoting.UpdateGroup, nil, fmt.Sprintf(`{"groupName":"billing","consumeEnable":%t}`, enabled), remoting.Success)
		if paused := w.nodes["us-east"].Definition("billing--orders").Paused(time.Now()); paused == enabled {
			t.Errorf("with consumeEnable=%t, paused is %t", enabled, paused)
		}
	}

	deadLetters := remoting.Fields{"topic": "%DLQ%billing"}
	tool.call(remoting.DeleteTopic, deadLetters, "", remoting.Unsupported)
	tool.call(remoting.DeleteTopic, billingOnOrders, "", remoting.Unsupported)
	for range 2 { // mqadmin asks every region
		tool.call(remoting.DeleteGroup, remoting.Fields{"groupName": "billing"}, "", remoting.Success)
	}
	tool.call(remoting.DeleteTopic, deadLetters, "", remoting.Success)
	tool.call(remoting.DeleteRoute, remoting.Fields{"topic": "%RETRY%billing"}, "", remoting.Success)
	tool.call(remoting.DeleteSetting, remoting.Fields{"namespace": "ORDER_TOPIC_CONFIG", "key": "%DLQ%billing"}, "", remoting.Success)
	if g := w.nodes["us-east"].Definition("billing--orders"); g != nil && !g.Deleted {
		t.Error("the group still exists")
	}
}

func TestRocketMQToolsCoverTheCommitsOfPullConsumers(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	tool := w.remoting("us-east")
	q := &remotingQueue{remotingClient: w.remoting("us-east"), group: "billing"}
	q.subscribe("billing", "CONSUME_ACTIVELY", "CLUSTERING")
	q.send("1", "")
	q.receive("1")
	q.commit()
	q.send("2", "")
	q.send("3", "")
	tool.awaitProgress("us-east", 4, 2)
	tool.awaitBody(remoting.GroupsOfTopic, billingOnOrders, `["billing"]`)
	tool.call(remoting.UpdateGroup, nil, `{"groupName":"billing","consumeEnable":false}`, remoting.NoGroup)

	reset := func(timestamp, force string, want int) {
		t.Helper()
		tool.call(remoting.ResetOffset, remoting.Fields{"group": "billing", "topic": "orders", "timestamp": timestamp, "isForce": force}, "", want)
	}
	reset("0", "true", remoting.SystemError) // the consumer would undo it
	q.call(remoting.Unregister, billingOnOrders, "", remoting.Success)
	reset("-1", "false", remoting.Success)
	q.awaitCommit(2)
	reset("0", "false", remoting.Success)
	q.awaitCommit(1)
	reset("-1", "true", remoting.Success)
	q.awaitCommit(4)

	tool.call(remoting.DeleteGroup, remoting.Fields{"groupName": "billing"}, "", remoting.Success)
	tool.awaitBody(remoting.ConsumeStats, billingOnOrders, `"offsetTable":{}`)
	if got := tool.call(remoting.QueryOffset, billingOnOrders, "", remoting.NoOffset, remoting.Success).Fields["offset"]; got == "4" {
		t.Error("the deleted commit is still returned")
	}
}

func TestRocketMQToolsShowTheFullNamesOfGroups(t *testing.T) {
	t.Parallel()
	const name = "GID%a-consumer-group-whose-name-is-abbreviated"
	c := newDeployment(t, withRocketMQ, "us-east").remoting("us-east")
	c.consume(name, false).pull(1)
	c.call(remoting.UpdateOffset, remoting.Fields{"consumerGroup": name + "-pull", "topic": "orders", "commitOffset": "1"}, "", remoting.Success)
	c.awaitBody(remoting.GroupsOfTopic, billingOnOrders, `"`+name+`"`, `"`+name+`-pull"`)
}

// Tools combine the responses of the regions in a route, which omits a region that is down.
func TestRocketMQAnswersToolsForAnUnavailableRegion(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east", "eu-west")
	east, west := w.remoting("us-east"), w.remoting("eu-west")
	sent := west.send("1", "KEYS\x01a\x02")
	east.consume("billing", false).pull(1) // it only creates the group
	east.awaitBody(remoting.ViewMessage, locationOf(t, sent), "ID1")
	east.awaitBody(remoting.ClusterInfo, nil, "eu-west")
	west.awaitProgress("eu-west", 2, 1)
	if got := east.search(remoting.Fields{"key": "a"}); got != "" {
		t.Errorf("us-east found %q, which eu-west reports too", got)
	}

	w.stop("eu-west")
	east.awaitProgress("eu-west", 2, 1)
	east.awaitBody(remoting.TopicStats, billingOnOrders, `"brokerName":"eu-west"`, `"brokerName":"us-east"`)
	if got := east.search(remoting.Fields{"key": "a"}); got != "1" {
		t.Errorf("the search for a replicated message found %q", got)
	}
	if got := east.search(remoting.Fields{"key": "b"}); !strings.Contains(got, "SEARCH_INCOMPLETE in us-east: eu-west is unavailable") {
		t.Errorf("the search for a message that eu-west may have found %q", got)
	}
}

// Both teams list the group billing--orders, and pay also lists billing--payments.
func TestRocketMQToolsAreLimitedToTheTeam(t *testing.T) {
	t.Parallel()
	withTeams := withUsers(t, strings.Replace(twoTeams, "[worker, billing--orders]", "[billing--orders, billing--payments]", 1))
	w := &teamDeployment{deployment: newDeployment(t, func(c *configs.Config) {
		withRocketMQ(c)
		withTeams(c)
		c.Logs = append(c.Logs, configs.Log{Name: "PAYMENTS", Topics: []geo.Topic{"payments.>"}})
		for _, user := range []string{"ann", "bob", "fay"} {
			c.RocketMQ.AccessKeys = append(c.RocketMQ.AccessKeys, configs.AccessKey{Key: user, Secret: "secret", User: user})
		}
	}, "us-east")}
	ann, bob, fay := w.rocketMQ("ann"), w.rocketMQ("bob"), w.rocketMQ("fay")
	sent := ann.request(remoting.SendMessageV2, remoting.Fields{"b": "orders", "i": "KEYS\x01a\x02"}, "confidential")
	ann.request(remoting.Heartbeat, nil, pushHeartbeat("billing"))
	ann.request(remoting.QueryOffset, billingOnOrders, "")
	fields := locationOf(t, sent)
	maps.Copy(fields, remoting.Fields{
		"consumerGroup": "billing", "group": "billing", "groupName": "billing", "topic": "orders", "key": "a", "timestamp": "0", "isForce": "true",
	})
	const disable = `{"groupName":"billing","consumeEnable":false}`

	before := w.nodes["us-east"].Definition("billing--orders")
	for _, test := range []struct {
		code  int
		shows string // to the owner
	}{
		{remoting.TopicList, "billing"},
		{remoting.TopicStats, "maxOffset"},
		{remoting.GroupsOfTopic, "billing"},
		{remoting.ConsumeStats, "brokerOffset"},
		{remoting.ConsumerConnection, "10.0.0.7"},
		{remoting.QueryMessage, "confidential"},
		{remoting.ViewMessage, "confidential"},
		{remoting.BrokerStatus, "earliestMessageTimeStamp"},
	} {
		w.eventually(func(context.Context) error {
			if response := ann.request(test.code, fields, ""); !strings.Contains(string(response.Body), test.shows) {
				return fmt.Errorf("request %d of the owner returned %+v", test.code, response)
			}
			return nil
		})
		for _, other := range []signedClient{bob, fay} {
			if response := other.request(test.code, fields, ""); strings.Contains(string(response.Body), test.shows) {
				t.Errorf("request %d shows %s %q", test.code, other.user, response.Body)
			}
		}
	}
	if got := messageBodies(bob.request(remoting.QueryMessage, fields, "")); !strings.Contains(got, "may not read") {
		t.Errorf("a refused search returned %q, which the Java client shows as no message", got)
	}

	changes := []int{remoting.ResetOffset, remoting.UpdateGroup, remoting.DeleteGroup}
	for _, code := range changes {
		bob.request(code, fields, disable) // it applies only to the topics of pay
		if response := fay.request(code, fields, disable); response.Code != remoting.NoPermission {
			t.Errorf("request %d of a team without groups returned %+v", code, response)
		}
		if after := w.nodes["us-east"].Definition("billing--orders"); after.Revision != before.Revision {
			t.Fatalf("request %d of another team changed the group to %+v", code, after)
		}
	}
	for _, code := range changes {
		if response := ann.request(code, fields, disable); response.Code != remoting.Success {
			t.Errorf("request %d of the owner returned %+v", code, response)
		}
	}
}
