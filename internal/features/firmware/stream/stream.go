package stream

import (
	"context"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/broker/awsiot"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	prefix  = "$aws/things/{thing}/streams/{stream}/"
	version = 1 // artefacts never change
	fileID  = 0
)

type description struct {
	Token   string `json:"c,omitempty"`
	Version int    `json:"s"`
	Text    string `json:"d"`
	Files   []file `json:"r"`
}

type file struct {
	ID    int   `json:"f"`
	Bytes int64 `json:"z"`
}

type block struct {
	Token   string `json:"c,omitempty"`
	File    int    `json:"f"`
	Bytes   int    `json:"l"`
	Number  int64  `json:"i"`
	Payload []byte `json:"p"`
}

// Serve makes the artefacts of a library streams.
func Serve(aws *awsiot.Service, library *firmware.Library) {
	for _, answer := range []string{"description", "data", "rejected"} {
		aws.Answers(prefix + answer + "/{format}")
	}
	for _, operation := range []string{"describe", "get"} {
		aws.Handle(prefix+operation+"/{format}", func(ctx context.Context, r *awsiot.Request) error {
			base := fmt.Sprintf("$aws/things/%s/streams/%s/", r.Value("thing"), r.Value("stream"))
			return answer(ctx, library, func() (*manifest.Artefact, *rejection) { return find(ctx, library, r) }, operation, r.Value("format"), r.Payload, func(topic string, payload []byte) { r.Send(base+topic, payload) })
		})
	}
}

// find returns the artefact of a stream if the thing in the topic may have it. The broker has checked that the client may
// act for that thing. A stream of another device looks like one that does not exist.
func find(ctx context.Context, library *firmware.Library, r *awsiot.Request) (*manifest.Artefact, *rejection) {
	thing, stream := r.Value("thing"), r.Value("stream")
	if a := library.Stream(stream); a != nil && telemetry.ValidDeviceID(thing) {
		c := &r.Client
		err := library.AuthorizeStream(ctx, thing, a, c.Identity == "" && c.Claim == "" && c.Policies == nil)
		if err == nil {
			return a, nil
		} else if !errors.Is(err, firmware.ErrNotAssigned) {
			return nil, reject("InternalError", "%v: retry the request", err)
		}
	}
	return nil, reject("ResourceNotFound", "stream %s does not exist, its firmware is no longer trusted, or no current job of this thing refers to it", stream)
}

// answer sends the messages that answer a request, on topics below that of the stream.
func answer(ctx context.Context, library *firmware.Library, lookup func() (*manifest.Artefact, *rejection), operation, formatName string, payload []byte, send func(topic string, payload []byte)) (err error) {
	f, known := formats[formatName]
	say := func(topic string, message any) {
		var b []byte
		if b, err = f.marshal(message); err == nil {
			send(topic+"/"+formatName, b)
		}
	}
	if !known {
		f = formats["json"]
		say("rejected", reject("InvalidTopic", "the topic must end with json or cbor"))
		return err
	}
	q, no := parse(f, payload)
	var a *manifest.Artefact
	if no == nil {
		a, no = lookup()
	}
	switch {
	case no != nil:
	case operation == "describe":
		say("description", description{q.token, version, a.Name(), []file{{fileID, a.Size}}})
	default:
		no = sendBlocks(ctx, library, a, &q, say)
	}
	if no != nil {
		no.Token = q.token
		say("rejected", no)
	}
	return err
}

func sendBlocks(ctx context.Context, library *firmware.Library, a *manifest.Artefact, q *request, say func(string, any)) *rejection {
	list, no := q.blocks(a.Size)
	if no != nil {
		return no
	}
	r := library.Open(ctx, a)
	defer r.Close()
	buf := make([]byte, q.size)
	for _, i := range list {
		b := buf[:min(q.size, a.Size-i*q.size)]
		if _, err := r.ReadAt(b, i*q.size); err != nil {
			return reject("InternalError", "the file is temporarily unavailable: retry the request") // why is among the alarms of the node
		}
		say("data", block{q.token, fileID, len(b), i, b})
	}
	return nil
}
