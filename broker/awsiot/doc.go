// Package awsiot serves the topics that begin with $aws/, which devices built for AWS IoT Core use.
//
// A feature registers the topics on which devices ask it something, by a pattern with the names of what differs. Its
// handler sends the answer, on the topic of the request with /accepted or /rejected behind it, to the connection that
// has asked, whether that has subscribed or not: some clients never do, and others believe that a session which they
// resume still has the subscription.
//
//	service.Handle("$aws/things/{thing}/jobs/{job}/get", func(ctx context.Context, r *awsiot.Request) error {
//		return r.Accept(jobs.Get(ctx, r.Value("thing"), r.Value("job")))
//	})
//	service.Announce("$aws/things/{thing}/jobs/notify") // may be subscribed, as ordinary topics
//	service.OnSubscribe("$aws/things/{thing}/jobs/notify", sendWhatWaits)
//
// # Invariants
//
//   - A request is acknowledged after its handler has returned. The requests of one connection are handled in order
//     for each device, and concurrently for different devices.
//   - A filter is granted if there is a topic under it on which something can come. Answers go to nobody but who has
//     asked, so subscriptions to them cost no other node anything.
//   - $aws/rules/{rule}/{topic} is telemetry as on {topic}, and no subscriber sees it.
//
// Whether a client may use a topic at all is decided before, by package internal/auth/policy as for any other topic.
//
// Handle, Announce and OnSubscribe are called before clients connect, everything else from any goroutine.
package awsiot
