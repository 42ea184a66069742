// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var message = Message{Title: "title\nBcc: x", Body: "\x1b[2J<b>@all</b>\n.\nend", Fields: map[string]string{"event": "failed"}}

// serveJSON returns the address of a server that responds with status, and the objects that it receives.
func serveJSON(t *testing.T, status int) (string, <-chan map[string]any) {
	t.Helper()
	received := make(chan map[string]any, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		object := map[string]any{"uri": r.RequestURI}
		if err := json.NewDecoder(r.Body).Decode(&object); err != nil {
			t.Error(err)
		}
		received <- object
		if status == 0 {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(status)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String(), received
}

func TestWebhookReceivesJSON(t *testing.T) {
	address, received := serveJSON(t, http.StatusOK)
	if err := (Target{URL: "http://" + address + "/hook?token=t"}).Send(t.Context(), message); err != nil {
		t.Fatal(err)
	}
	want := map[string]any{"uri": "/hook?token=t", "event": "failed", "title": "title Bcc: x", "message": "title\nBcc: x\n\n\ufffd[2J<b>@all</b>\n.\nend"}
	if diff := cmp.Diff(want, <-received); diff != "" {
		t.Errorf("request (-want +got):\n%s", diff)
	}
}

func TestChatMessagesMentionNobody(t *testing.T) {
	address, received := serveJSON(t, http.StatusOK)
	if err := (Target{URL: "mattermost://" + address + "/token?disabletls=yes"}).Send(t.Context(), message); err != nil {
		t.Fatal(err)
	}
	if text, _ := (<-received)["text"].(string); !strings.Contains(text, "‹b>@\u200ball") {
		t.Errorf("text %q", text)
	}
}

func TestDeliveryErrorsHideTheURL(t *testing.T) {
	for _, status := range []int{0, http.StatusServiceUnavailable} {
		address, _ := serveJSON(t, status)
		if err := (Target{URL: "http://" + address + "/hunter2?key=hunter3"}).Send(t.Context(), message); err == nil || strings.Contains(err.Error(), "hunter") {
			t.Errorf("status %d: error %v", status, err)
		}
	}
}

func TestEmailIsPlainText(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	mail := make(chan string, 1)
	go serveSMTP(listener, mail)
	if err := (Target{URL: "smtp://" + listener.Addr().String() + "/?from=drover@example.com&to=ops@example.com"}).Send(t.Context(), message); err != nil {
		t.Fatal(err)
	}
	got := <-mail
	for _, want := range []string{"Subject: title Bcc: x\n", "To: ops@example.com\n", "Content-Type: text/plain", "<b>@all</b>\n.\nend"} {
		if !strings.Contains(got, want) {
			t.Errorf("the mail lacks %q:\n%s", want, got)
		}
	}
}

func serveSMTP(listener net.Listener, mail chan<- string) {
	conn, err := listener.Accept()
	if err != nil {
		return
	}
	c := textproto.NewConn(conn)
	defer c.Close()
	c.PrintfLine("220 ready")
	for line, err := c.ReadLine(); err == nil && line != "QUIT"; line, err = c.ReadLine() {
		if line == "DATA" {
			c.PrintfLine("354 send")
			data, _ := c.ReadDotBytes()
			mail <- string(data)
		}
		c.PrintfLine("250 ok")
	}
	c.PrintfLine("221 bye")
}

func TestInvalidTargetsNameTheField(t *testing.T) {
	for target, want := range map[string]string{
		"":                                  "targets.a.url: must be a URL",
		"url: 'pigeon://hunter2@127.0.0.1'": "targets.a.url: unknown service",
		"url: 'smtp://u:hunter2@127.0.0.1'": "fromAddress",
		"url: 'smtp://127.0.0.1?useHTML=1'": "always plain text",
		"events: [failure]":                 `targets.a.events: "failure" is not one of`,
		"logLines: 101":                     "targets.a.logLines",
		"repeatInterval: -1s":               "targets.a.repeatInterval",
		"logLines: '5'":                     "logLines must be a whole number without quotes",
		"events: failed":                    "events must be a list",
		"repeatInterval: 15":                "repeatInterval must be a duration",
		"logs: 3":                           `unknown field "logs"`,
	} {
		_, err := parseTargets("file", []byte("targets: {a: {"+target+"}}"))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: error %v, want %q", target, err, want)
		}
	}
}
