package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// Commands with an id and a result, while the node that leads most is killed, twice. Each is sent to two nodes, and again
// until it is answered; every fifth is canceled at once. The devices remember no ids: they carry out whatever comes, and do
// only what every MQTT client does, which is to repeat a report that was not acknowledged.

const (
	executors       = 12
	executionPause  = 20 * time.Millisecond
	executionCancel = 5
)

// executor is one device, with what was sent to it and what it has done.
type executor struct {
	id      string
	durable bool

	sent     int // commands 0 to sent-1; of the sender
	canceled map[int]bool

	mu   sync.Mutex
	done []int
}

func killUnderCommands(ctx context.Context, r *Run) error {
	var nodes []*client.Client
	var brokers []string
	for _, n := range r.Cluster.Nodes() {
		cl, err := client.New(client.Config{URL: "http://" + n.HTTP, Retries: -1})
		if err != nil {
			return err
		}
		defer cl.Close()
		nodes, brokers = append(nodes, cl), append(brokers, n.MQTT)
	}
	var senders, devices sync.WaitGroup
	defer devices.Wait()
	lives, leave := context.WithTimeout(ctx, 3*readyMax)
	defer leave()
	sends, stop := context.WithCancel(lives)
	defer stop()
	all, errs := make([]*executor, executors), make([]error, executors+1)
	for i := range all {
		x := &executor{id: fmt.Sprintf("gate-%d", i), durable: i%2 == 0, canceled: map[int]bool{}}
		all[i] = x
		senders.Go(func() { errs[i] = x.send(lives, sends, nodes) })
		devices.Go(func() {
			if i == 0 {
				<-sends.Done() // this one is away all the time
			}
			x.live(lives, brokers, i)
		})
	}
	for round := 0; round < 2 && errs[executors] == nil; round++ {
		retry.Wait(ctx, time.Second+r.upTo(time.Second))
		errs[executors] = errors.Join(killMost(ctx, r), r.ready(ctx))
	}
	stop()
	senders.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	var done, canceled, again int
	for i, x := range all {
		n, err := x.judge(lives, nodes[0])
		errs[i], again = err, again+n
		done, canceled = done+x.sent-len(x.canceled), canceled+len(x.canceled)
	}
	leave()
	devices.Wait()
	for _, x := range all {
		errs = append(errs, endSession(ctx, brokers[0], x.id))
	}
	r.note = fmt.Sprintf("%d commands carried out once and in order, %d of them in doubt and sent again; %d taken back", done, again, canceled)
	return errors.Join(errs...)
}

// insist asks one node after the other until one has an answer.
func insist(ctx context.Context, nodes []*client.Client, at int, ask func(context.Context, *client.Client) error) error {
	for ; ; at++ {
		err := ask(ctx, nodes[at%len(nodes)])
		if answer := (*client.Error)(nil); err == nil || ctx.Err() != nil || errors.As(err, &answer) && !errors.Is(err, v1.ErrUnavailable) {
			return err
		}
		retry.Wait(ctx, executionPause)
	}
}

// send sends until more ends; a command that it has begun is brought to its end.
func (x *executor) send(ctx, more context.Context, nodes []*client.Client) error {
	const most = 900 // fewer than may wait for a device
	for ; more.Err() == nil && x.sent < most; x.sent++ {
		id := strconv.Itoa(x.sent)
		send := func(ctx context.Context, cl *client.Client) error {
			_, err := cl.SendCommand(ctx, x.id, v1.CommandRequest{ID: id, CommandContent: v1.CommandContent{Text: id}})
			return err
		}
		if err := insist(ctx, nodes, x.sent, send); err != nil {
			return fmt.Errorf("%s: send command %s: %w", x.id, id, err)
		}
		if x.sent%executionCancel == 0 {
			err := insist(ctx, nodes, x.sent, func(ctx context.Context, cl *client.Client) error {
				_, err := cl.CancelCommand(ctx, x.id, id, false)
				return err
			})
			if err == nil {
				x.canceled[x.sent] = true
			} else if !errors.Is(err, v1.ErrConflict) {
				return fmt.Errorf("%s: cancel command %s: %w", x.id, id, err)
			}
		}
		if err := insist(ctx, nodes, x.sent+1, send); err != nil {
			return fmt.Errorf("%s: send command %s again: %w", x.id, id, err)
		}
		retry.Wait(more, executionPause)
	}
	return nil
}

// live connects to the next node whenever a connection ends.
func (x *executor) live(ctx context.Context, brokers []string, at int) {
	var unanswered []int // reports
	for ; ctx.Err() == nil; at++ {
		if l, _, err := dialLink(ctx, brokers[at%len(brokers)], x.id, !x.durable); err == nil {
			unanswered = x.serve(ctx, l, unanswered)
			l.close()
		}
		retry.Wait(ctx, executionPause)
	}
}

func (x *executor) serve(ctx context.Context, l *link, unanswered []int) []int {
	topics := "$aws/commands/things/" + x.id + "/executions/"
	report := func(n int) error {
		return l.publish(uint16(n+2), fmt.Sprintf("%s%d/response/json", topics, n), fmt.Sprintf(`{"status":"SUCCEEDED","result":{"did":{"S":"%d"}}}`, n), false)
	}
	var err error
	for _, n := range unanswered {
		err = errors.Join(err, report(n))
	}
	for err = errors.Join(err, l.subscribe(1, topics+"+/request/#")); err == nil && ctx.Err() == nil; {
		p, ok, failed := l.read(time.Now().Add(200 * time.Millisecond))
		switch err = failed; {
		case ok && p.Type == mqtt.Puback:
			unanswered = slices.DeleteFunc(unanswered, func(n int) bool { return n+2 == int(p.ID) })
		case ok && p.Type == mqtt.Publish && strings.HasSuffix(p.Topic, "/request"):
			n, _ := strconv.Atoi(p.Payload) // anything else is 0, out of order
			x.mu.Lock()
			x.done = append(x.done, n)
			x.mu.Unlock()
			unanswered = append(unanswered, n)
			err = errors.Join(l.ack(p.ID), report(n))
		}
	}
	return unanswered
}

// judge waits until no command of the device is open, and compares what was sent, what was done and what the cluster says.
func (x *executor) judge(ctx context.Context, cl *client.Client) (again int, _ error) {
	var list []v1.Command
	for end := time.Now().Add(commandArrive); ; retry.Wait(ctx, 100*time.Millisecond) {
		list = nil
		for c, err := range cl.Commands(ctx, client.CommandsQuery{Device: x.id}) {
			if err != nil {
				return 0, err
			}
			list = append(list, c)
		}
		if !slices.ContainsFunc(list, func(c v1.Command) bool { return !c.Ended }) || time.Now().After(end) {
			break
		}
	}
	if len(list) != x.sent || x.sent == 0 {
		return 0, fmt.Errorf("%s: %d commands were sent, the cluster has %d", x.id, x.sent, len(list))
	}
	var want []int
	for n, c := range list {
		status, result := "CANCELED", ""
		if !x.canceled[n] {
			want, status, result = append(want, n), "SUCCEEDED", fmt.Sprintf(`{"did":"%d"}`, n)
		}
		if c.ID != strconv.Itoa(n) || c.Status != status || string(c.Result) != result {
			return 0, fmt.Errorf("%s: command %d is %s, %s with the result %s; want %s with %s", x.id, n, c.ID, c.Status, c.Result, status, result)
		}
		again += min(max(c.Attempts-1, 0), 1)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if !slices.Equal(x.done, want) {
		return 0, fmt.Errorf("%s has carried out %v, want %v", x.id, x.done, want)
	}
	return again, nil
}
