//go:build deploy && linux

package aws

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
)

// Where moto differs from AWS in what the drill needs.

// bucketPolicy keeps these from moto, which speaks plain HTTP and would refuse every object under one that demands TLS.
func (c *cloud) bucketPolicy(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	policy, ok := c.bucketPolicies.Load(r.URL.Path)
	switch {
	case r.Method == http.MethodPut:
		c.bucketPolicies.Store(r.URL.Path, body)
	case r.Method == http.MethodDelete:
		c.bucketPolicies.Delete(r.URL.Path)
	case ok:
		w.Write(policy.([]byte))
	default:
		http.Error(w, "<Error><Code>NoSuchBucketPolicy</Code></Error>", http.StatusNotFound)
	}
}

// createBucket sets the tags that come with a new bucket, which moto drops.
func (c *cloud) createBucket(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	answer := httptest.NewRecorder()
	c.moto.ServeHTTP(answer, r)
	if tags := regexp.MustCompile(`<Tags>(.*)</Tags>`).FindSubmatch(body); tags != nil && answer.Code == http.StatusOK {
		c.tell(r, "?tagging", "<Tagging><TagSet>"+string(tags[1])+"</TagSet></Tagging>")
	}
	w.WriteHeader(answer.Code)
	w.Write(answer.Body.Bytes())
}

// keepVersions turns versioning on again in a bucket that is being emptied: while it is suspended, moto fails at delete markers.
func (c *cloud) keepVersions(r *http.Request) {
	put := r.Clone(r.Context())
	put.Method = http.MethodPut
	c.tell(put, "?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
}

// freeAddress lets the network interface of a new instance end with it, as AWS does unasked. moto would keep its address taken.
func freeAddress(body []byte) []byte {
	form, _ := url.ParseQuery(string(body))
	if form.Get("Action") != "RunInstances" || form.Has("NetworkInterface.1.DeleteOnTermination") {
		return body
	}
	form.Set("NetworkInterface.1.DeviceIndex", "0")
	form.Set("NetworkInterface.1.DeleteOnTermination", "true")
	return []byte(form.Encode())
}

// keepGroups gives an instance the security group of its network interface, as AWS does.
func (c *cloud) keepGroups(r *http.Request, q call) {
	for name, values := range q.Values {
		if strings.HasSuffix(name, "SecurityGroupId.1") {
			c.tell(r, "", url.Values{
				"Action": {"ModifyInstanceAttribute"}, "Version": q.Values["Version"], "InstanceId": {q.field("instanceId")}, "GroupId.1": values,
			}.Encode())
		}
	}
}

// tell makes another call of moto, in the name of one that it has answered.
func (c *cloud) tell(like *http.Request, query, body string) {
	r, answer := httptest.NewRequest(like.Method, "http://"+like.Host+like.URL.Path+query, strings.NewReader(body)), httptest.NewRecorder()
	for _, name := range []string{"Authorization", "Content-Type"} {
		r.Header.Set(name, like.Header.Get(name))
	}
	if c.moto.ServeHTTP(answer, r); answer.Code >= 300 {
		c.t.Errorf("moto answers %s with %d: %s", body, answer.Code, answer.Body)
	}
}
