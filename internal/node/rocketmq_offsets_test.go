package node_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// awaitCommit waits until the listener returns an offset as the committed one, and moves the queue there.
func (q *remotingQueue) awaitCommit(want int64) {
	q.t.Helper()
	testkit.Await(q.t, startTimeout, func(context.Context) error {
		response, err := q.try(remoting.QueryOffset, q.fields(), "")
		if err == nil && (response.Code != remoting.Success || response.Fields.Int("offset") != want) {
			err = fmt.Errorf("the committed offset is not %d: %+v", want, response)
		}
		return err
	})
	q.next = want
}

// readableQueues returns the brokers of the topic orders that have readable queues, as "name: queues at address".
func (c *remotingClient) readableQueues() (brokers []string) {
	c.t.Helper()
	var route struct {
		BrokerDatas []struct{ BrokerAddrs map[string]string }
		QueueDatas  []struct {
			BrokerName          string
			Perm, ReadQueueNums int
		}
	}
	must.Get(0, json.Unmarshal(c.call(remoting.Route, remoting.Fields{"topic": "orders"}, "", remoting.Success).Body, &route))(c.t)
	const readable = 4
	for i, q := range route.QueueDatas {
		if q.Perm&readable != 0 {
			brokers = append(brokers, fmt.Sprintf("%s: %d at %s", q.BrokerName, q.ReadQueueNums, route.BrokerDatas[i].BrokerAddrs["0"]))
		}
	}
	return brokers
}

func (c *remotingClient) awaitReadable(want string) {
	c.t.Helper()
	testkit.Await(c.t, startTimeout, func(context.Context) error {
		if got := c.readableQueues(); !slices.Contains(got, want) {
			return fmt.Errorf("the route has %q, but not %q", got, want)
		}
		return nil
	})
}

func TestRocketMQStoresTheCommitsOfPullConsumers(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	q := &remotingQueue{remotingClient: w.remoting("us-east"), group: "job"}
	for _, body := range []string{"1", "2", "3"} {
		q.send(body, "")
	}

	// The Java client makes these requests in assign and seek.
	q.call(remoting.QueryOffset, q.fields(), "", remoting.NoOffset, remoting.Success)
	if last := q.call(remoting.MaxOffset, q.fields(), "", remoting.Success).Fields.Int("offset"); last != 4 {
		t.Errorf("the queue ends at %d", last)
	}
	q.receive("1", "2", "3")
	q.commit()
	q.next = 2
	q.commit()
	if groups := w.nodes["us-east"].Definitions(); len(groups) > 0 {
		t.Errorf("the consumer has created the group %s", groups[0].Name)
	}

	w.stop("us-east")
	w.up("us-east")
	q.remotingClient = w.remoting("us-east")
	q.awaitCommit(2)
	q.receive("2", "3")

	// A push consumer that takes over the name does not start at the end.
	q.subscribe("job", "CONSUME_PASSIVELY", "CLUSTERING")
	q.next = q.call(remoting.QueryOffset, q.fields(), "", remoting.Success).Fields.Int("offset")
	q.receive("1", "2", "3")
}

func TestRocketMQPullConsumerContinuesItsGroup(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	push := w.remoting("us-east").consume("billing", false)
	push.send("1", "")
	push.receive("1")
	push.call(remoting.Unregister, remoting.Fields{"consumerGroup": "billing"}, "", remoting.Success)
	push.commit() // the Java client sends it from another thread
	push.send("2", "")
	push.conn.Close()

	pull := &remotingQueue{remotingClient: w.remoting("us-east"), group: "billing"}
	pull.subscribe("billing", "CONSUME_ACTIVELY", "CLUSTERING")
	pull.next = pull.call(remoting.QueryOffset, pull.fields(), "", remoting.Success).Fields.Int("offset")
	pull.receive("2")
	pull.commit()
	w.awaitGroup(t, "us-east", "billing--orders", hasProcessed(2))
}

func TestRocketMQPullConsumersKnowEachOther(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	first, second, third := w.remoting("us-east"), w.remoting("us-east"), w.remoting("us-east")
	awaitMembers := func(want int) {
		t.Helper()
		testkit.Await(t, startTimeout, func(context.Context) error {
			body := first.call(remoting.ConsumerList, remoting.Fields{"consumerGroup": "job"}, "", remoting.Success).Body
			if strings.Count(string(body), "127.0.0.1") != want {
				return fmt.Errorf("the group does not have %d members: %s", want, body)
			}
			return nil
		})
	}
	for _, c := range []*remotingClient{first, second, third} {
		c.subscribe("job", "CONSUME_ACTIVELY", "CLUSTERING")
	}
	awaitMembers(3)
	second.call(remoting.Unregister, remoting.Fields{"consumerGroup": "job"}, "", remoting.Success)
	awaitMembers(2)
	third.conn.Close()
	awaitMembers(1)
}

func TestRocketMQReadsTheQueuesOfAnAbsentRegion(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, func(c *configs.Config) {
		withRocketMQ(c)
		quickFailover(c)
	}, "eu-west", "us-east", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	q := &remotingQueue{remotingClient: w.remoting("us-east"), group: "job", broker: "us-east"}
	q.send("1", "")
	q.send("2", "")
	q.receive("1")
	q.commit()
	nameless := &remotingQueue{remotingClient: w.remoting("ap-south"), group: "cache"}
	nameless.send("own", "")
	w.holds("ap-south", "ORDERS@us-east", 2)
	q.remotingClient = w.remoting("ap-south")
	q.awaitCommit(2)

	w.stop("us-east")
	delete(w.nodes, "us-east")
	w.awaitState("us-east", states.Down, "ap-south")
	alias := strings.Replace(w.nodes["ap-south"].RocketMQ(), ":", ":00", 1)
	w.remoting("eu-west").awaitReadable("us-east: 1 at " + alias)
	q.remotingClient = w.remoting("ap-south")
	q.awaitReadable("us-east: 1 at " + alias)
	q.receive("2")
	q.commit()

	// Without a broker's name, only a connection from before the failure is certain to mean the listener's own queue.
	nameless.receive("own")
	nameless.remotingClient = w.remoting("ap-south")
	if got := nameless.call(remoting.MaxOffset, nameless.fields(), "", remoting.SystemError).Remark; !strings.Contains(got, "which region") {
		t.Errorf("an ambiguous request was refused with %q", got)
	}
	nameless.old = true
	if got := nameless.readableQueues(); len(got) != 2 {
		t.Errorf("an old client has the route %q", got)
	}
	nameless.call(remoting.MaxOffset, nameless.fields(), "", remoting.Success)

	w.mustExecute("eu-west", api.RemoveRegionRequest{Region: "us-east", By: "eu-west", Lost: true})
	w.awaitRegions("ap-south", "ap-south", "eu-west")
	w.stop("ap-south")
	w.up("ap-south")
	q.remotingClient = w.remoting("ap-south")
	q.awaitReadable("us-east: 1 at " + strings.Replace(w.nodes["ap-south"].RocketMQ(), ":", ":000", 1))
	q.awaitCommit(3)
	q.next = 1
	q.receive("1", "2")
}

func TestRocketMQQueuesKeepTheirStreams(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	c := w.remoting("us-east")
	c.send("unnumbered", "")
	c.subscribe("cache", "CONSUME_PASSIVELY", "BROADCASTING")
	job := &remotingQueue{remotingClient: w.remoting("us-east"), group: "job"}
	job.commit()
	resize := func(queues int) {
		w.mustExecute("us-east", api.QueuesRequest{Log: "ORDERS", Region: geo.Region("us-east"), Queues: queues})
	}
	send := func(queue string) {
		c.call(remoting.SendMessageV2, remoting.Fields{"b": "orders", "e": queue}, "queue "+queue, remoting.Success)
	}
	resize(2)
	send("0")
	send("1")
	resize(3)
	send("2")
	resize(2)

	c.awaitReadable("us-east: 4 at " + w.nodes["us-east"].RocketMQ())
	(&remotingQueue{remotingClient: c, group: "cache"}).receive("unnumbered")
	for id, body := range map[int]string{1: "queue 1", 2: "queue 0", 3: "queue 2"} {
		// Both consumers start at the last offset by default, but must not skip the beginning of a new queue.
		cache := &remotingQueue{remotingClient: c, group: "cache", id: id}
		cache.next = c.call(remoting.MaxOffset, cache.fields(), "", remoting.Success).Fields.Int("offset")
		cache.receive(body)
		job.id = id
		job.next = job.call(remoting.QueryOffset, job.fields(), "", remoting.Success).Fields.Int("offset")
		job.receive(body)
	}
}
