package shadows

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/sluice-iot/sluice/broker/awsiot"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/shard/rpc"
)

const (
	classic = "$aws/things/{thing}/shadow"
	named   = classic + "/name/{name}"
)

// Serve registers the topics.
func Serve(aws *awsiot.Service, shadows *shadowstate.Service) {
	for _, prefix := range []string{classic, named} {
		for _, op := range []shadowstate.Operation{shadowstate.Get, shadowstate.Update, shadowstate.Delete} {
			topic := prefix + "/" + op.String()
			aws.Handle(topic, func(ctx context.Context, r *awsiot.Request) error { return answer(ctx, shadows, op, r) })
			aws.Announce(topic + "/accepted")
			aws.Announce(topic + "/rejected")
		}
		aws.Announce(prefix + "/update/documents")
		aws.Announce(prefix + "/update/delta")
		aws.OnSubscribe(prefix+"/update/delta", func(ctx context.Context, s *awsiot.Subscription) error {
			id := shadowstate.ID{Thing: s.Value("thing"), Name: s.Value("name")}
			return shadows.Remind(ctx, id, prefix == named && id.Name == "", s.Client.ID)
		})
	}
}

func answer(ctx context.Context, shadows *shadowstate.Service, op shadowstate.Operation, r *awsiot.Request) error {
	c := &shadowstate.Call{Operation: op, ID: shadowstate.ID{Thing: r.Value("thing"), Name: r.Value("name")}, Payload: r.Payload, Published: true, Client: r.Client.ID}
	c.Packet, c.Again = r.Packet()
	if c.Writer = "client " + cmp.Or(r.Client.ID, "without a name"); r.Client.Identity != "" {
		c.Writer = "device " + r.Client.Identity
	}
	_, err := shadows.Do(ctx, c)
	switch {
	case errors.Is(err, rpc.ErrVersion):
		return r.Reject(shadowstate.Rejection(c, &shadowstate.Error{Code: http.StatusServiceUnavailable, Message: "Service unavailable: " + rpc.ErrVersion.Error()}))
	case errors.As(err, new(*shadowstate.Error)):
		return nil // the shard has published it
	}
	return err
}
