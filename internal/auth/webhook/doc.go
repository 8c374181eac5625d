// Package webhook asks a function over HTTP who an MQTT client is and what it may do. Request and answer are those of the
// custom authorisers of AWS IoT Core, so that functions which people have go on as they are.
//
// Promises:
//
//   - Only the function lets somebody in. Without its answer, a client that it has let in lately comes in again, and all
//     others get [ErrAway].
//   - A login takes no longer than its context and [askMax]. [atOnce] requests are under way at a time; while the function
//     is away, one a second is.
//   - Passwords and tokens are in requests to the function and nowhere else: answers are kept by a keyed hash.
//
// The package has no goroutine. All methods may be called from any one.
//
//	f, err := webhook.New(logger, webhook.Config{URL: "https://auth.example.net/{name}"})
//	answer, err := f.Ask(ctx, &webhook.Login{Client: "lamp-1", User: "bob?x-amz-customauthorizer-name=mine", Password: p})
package webhook
