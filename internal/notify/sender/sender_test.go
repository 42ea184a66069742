// SPDX-License-Identifier: Apache-2.0

package sender

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
)

var mention = regexp.MustCompile(`@[^\x{200b}]|<|&#64;|\]\(|\x1b`)

func TestEveryServiceGetsTheWholeMessageWithinItsLimits(t *testing.T) {
	var short, long []string
	for i := range 19 {
		short = append(short, fmt.Sprintf("line %d.", i))
	}
	for range 300 {
		long = append(long, "\x1b[31m<!here> @channel <at>all</at> &#64;all [a](b) ``` \x07 😀 & \"\xff\x1b[0m")
	}
	texts := make(chan string, 1)
	var current atomic.Pointer[mock]
	c := serve(t, func(w http.ResponseWriter, r *received) { texts <- current.Load().accept(w, r) })
	for name, m := range mocks {
		current.Store(&m)
		for _, tc := range []struct{ log, want []string }{
			{short, short},
			{append(long, "the end"), []string{"the end"}},
			{[]string{strings.Repeat("😀&", 9000) + "the end"}, []string{"the end"}},
			{[]string{strings.Repeat("&>", 9000) + "the end"}, []string{"the end"}},
		} {
			if err := send(t, c, m.url, newMessage(strings.Join(tc.log, "\n"))); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			text := <-texts
			for _, want := range append([]string{"Cause: exit code 3", "Details: drover explain job/a"}, tc.want...) {
				if n := strings.Count(text, want); n != 1 {
					t.Errorf("%s: %q appears %d times in:\n%.500s", name, want, n, text)
				}
			}
			if fences := strings.Count(text, "```"); mention.MatchString(text) || !utf8.ValidString(text) || fences != 0 && fences != 2 {
				t.Errorf("%s: markup is left in:\n%.500s", name, text)
			}
		}
	}
}

func TestEveryServiceClassifiesResponses(t *testing.T) {
	var current atomic.Pointer[response]
	var requests atomic.Int32
	c := serve(t, func(w http.ResponseWriter, r *received) {
		requests.Add(1)
		reply := current.Load()
		w.Header().Set("Retry-After", reply.retryAfter)
		w.Header().Set("X-RateLimit-Reset", reply.reset)
		w.Header().Set("Date", time.Unix(2e9, 0).UTC().Format(http.TimeFormat))
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(reply.status)
		if io.WriteString(w, reply.body); reply.status != http.StatusOK && reply.body == "" {
			io.WriteString(w, "no such token "+secret)
		}
	})
	check := func(name, url string, reply response, want Error) {
		current.Store(&reply)
		requests.Store(0)
		got, _ := errors.AsType[*Error](send(t, c, url, newMessage("")))
		if got == nil || got.Permanent != want.Permanent || got.RetryAfter != want.RetryAfter || strings.Contains(got.Error(), "hunter2") || requests.Load() != 1 {
			t.Errorf("%s, %+v: %d requests, error %#v, want %#v", name, reply, requests.Load(), got, want)
		}
	}
	for name, m := range mocks {
		for status, permanent := range map[int]bool{301: true, 302: true, 400: true, 401: true, 403: true, 404: true, 408: false, 413: true, 429: false, 500: false, 503: false} {
			check(name, m.url, response{status: status}, Error{Permanent: permanent})
		}
		check(name, m.url, response{status: 429, retryAfter: "120"}, Error{RetryAfter: 2 * time.Minute})
		for body, permanent := range m.declines {
			check(name, m.url, response{status: 200, body: body}, Error{Permanent: permanent})
		}
		for reply, want := range m.failures {
			check(name, m.url, reply, want)
		}
		if !m.anyReply {
			check(name, m.url, response{status: 200, body: captivePage}, Error{})
		}
	}
	check("discord", mocks["discord"].url, response{status: 429, body: `{"retry_after":1.5}`}, Error{RetryAfter: 1500 * time.Millisecond})
	check("telegram", mocks["telegram"].url, response{status: 429, body: `{"ok":false,"parameters":{"retry_after":35}}`}, Error{RetryAfter: 35 * time.Second})
	check("matrix", "matrix://:"+secret+"@matrix.test", response{status: 429, body: `{"retry_after_ms":2000}`}, Error{RetryAfter: 2 * time.Second})
	check("a date", "https://hooks.test/"+secret, response{status: 503, retryAfter: "Fri, 31 Dec 9999 23:59:59 GMT"}, Error{RetryAfter: maxRetryAfter})
}

func TestEveryServiceHasAMock(t *testing.T) {
	covered := map[string]bool{"http": true, "smtp": true, "matrix": true, "logger": true} // by tests of their own
	for _, m := range mocks {
		covered[strings.FieldsFunc(m.url, func(r rune) bool { return r == ':' || r == '+' })[0]] = true
	}
	for name := range services {
		if !covered[name] {
			t.Errorf("%s has no mock", name)
		}
	}
}

func TestWebhookRequests(t *testing.T) {
	const text = `title\nBcc: x\n\n` + "\ufffd" + `[2J\u003cb\u003e@all\n`
	const fields = `"event":"failed","message":"` + text + `","title":"title Bcc: x"}`
	got := make(chan string, 1)
	c := serve(t, func(_ http.ResponseWriter, r *received) {
		got <- strings.Join([]string{r.Method, r.RequestURI, r.Header.Get("Content-Type"), r.Header.Get("Authorization") + r.Header.Get("X-Api-Key"), r.raw}, "|")
	})
	for url, want := range map[string]string{
		"https://h.test/q?method=alert&z=a%20b;c&title=&a":          "POST|/q?method=alert&z=a%20b;c&title=&a|application/json||{" + fields,
		"https://u:p@h.test/?method=PUT":                            "PUT|/?method=PUT|application/json|Basic dTpw|{" + fields,
		"https://h.test/?@xApiKey=k&__method=x&$a=b":                `POST|/?method=x&$a=b|application/json|k|{"a":"b",` + fields,
		"https://h.test/?method=GET":                                "GET|/?method=GET|application/json||{" + fields,
		"generic://h.test/?template=json&messageKey=m&disableTLS=1": "POST|/?messageKey=m&disableTLS=1|application/json||{" + fields,
		"generic://h.test/?b=1&template=json&a=2&$a=b":              `POST|/?b=1&a=2|application/json||{"a":"b",` + fields,
		"generic+https://h.test/?method=PUT":                        "PUT|/|text/plain; charset=utf-8||title\nBcc: x\n\n\ufffd[2J<b>@all\n",
	} {
		if err := send(t, c, url, Message{Title: "title\nBcc: x", Body: "\x1b[2J<b>@all", Fields: map[string]string{"event": "failed"}}); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, <-got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", url, diff)
		}
	}
}

func TestRedirectsKeepTheMessageAndTheDomain(t *testing.T) {
	c := serve(t, func(w http.ResponseWriter, r *received) {
		if to := r.URL.Query().Get("to"); to != "" {
			http.Redirect(w, r.Request, to, http.StatusPermanentRedirect)
		} else if !strings.HasSuffix("."+r.Host, ".h.test") || r.field("title") != title {
			t.Errorf("%s received %q", r.Host, r.raw)
		}
	})
	for to, delivered := range map[string]bool{
		"/new": true, "https://www.h.test/": true, "https://other.test/": false, "https://oh.test/": false, "https://test/": false, "http://h.test/": false,
	} {
		if err := send(t, c, "https://h.test/?to="+to, newMessage("")); (err == nil) != delivered {
			t.Errorf("a redirect to %s: error %v", to, err)
		}
	}
}

func TestAppsScriptThatHasRunCountsAsDelivered(t *testing.T) {
	c := serve(t, func(w http.ResponseWriter, r *received) {
		http.Redirect(w, r.Request, "https://"+r.URL.Query().Get("to")+"/echo", http.StatusFound)
	})
	for to, delivered := range map[string]bool{"script.googleusercontent.com": true, "accounts.google.com": false} {
		if err := send(t, c, "https://script.google.com/macros/s/id/exec?to="+to, newMessage("")); (err == nil) != delivered {
			t.Errorf("a redirect to %s: error %v", to, err)
		}
	}
}

func TestLostConnectionIsTemporaryAndHidesTheURL(t *testing.T) {
	c := serve(t, func(http.ResponseWriter, *received) { panic(http.ErrAbortHandler) })
	err, _ := errors.AsType[*Error](send(t, c, "https://h.test/"+secret, newMessage("")))
	if err == nil || err.Permanent || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("error %#v", err)
	}
}

func TestRecoveryResolvesTheIncident(t *testing.T) {
	got := make(chan string, 1)
	c := serve(t, func(_ http.ResponseWriter, r *received) {
		got <- r.RequestURI + " " + r.field("event_action") + " " + r.field("dedup_key") + r.field("alias")
	})
	for url, want := range map[string]string{
		"pagerduty://pd.test/" + secret:                       "/v2/enqueue resolve key",
		"pagerduty://pd.test/" + secret + "?dedup_key=shared": "/v2/enqueue trigger shared",
		"opsgenie://og.test/jsm/v2/alerts/" + secret:          "/jsm/v2/alerts/key/close?identifierType=alias  ",
		"opsgenie://og.test/" + secret:                        "/v2/alerts/key/close?identifierType=alias  ",
	} {
		if err := send(t, c, url, Message{Title: title, Key: "key", Resolved: true}); err != nil {
			t.Fatal(err)
		}
		if request := <-got; request != want {
			t.Errorf("%s: request %q, want %q", url, request, want)
		}
	}
}

func TestMatrixRoomsGetEachMessageOnce(t *testing.T) {
	var logins, failures atomic.Int32
	events := make(chan string, 10)
	c := serve(t, func(w http.ResponseWriter, r *received) {
		path := strings.TrimPrefix(r.URL.Path, "/_matrix/client/v3/")
		switch {
		case path == "login" && r.field("identifier.user") == "bot" && r.field("password") == secret && r.field("device_id") != "":
			fmt.Fprintf(w, `{"access_token":"token%d"}`, logins.Add(1))
		case r.Header.Get("Authorization") != "Bearer token2": // the first session has expired
			w.WriteHeader(http.StatusUnauthorized)
		case path == "joined_rooms":
			io.WriteString(w, `{"joined_rooms":["!a:x","!b:x"]}`)
		case path == "join/#ops:x" && r.Method == http.MethodPost:
			io.WriteString(w, `{"room_id":"!c:x"}`)
		case strings.HasPrefix(path, "rooms/!a:x/") && failures.Add(1) == 1:
			w.WriteHeader(http.StatusBadGateway)
		case r.Method == http.MethodPut && r.field("msgtype") == "m.text" && r.field("body") != "" && !mention.MatchString(r.field("body")):
			events <- path
			io.WriteString(w, `{"event_id":"$1"}`)
		default:
			t.Errorf("unexpected request %s %s %s", r.Method, path, r.raw)
		}
	})
	s := parse(t, "matrix://bot:"+secret+"@matrix.test")
	first, second := s.Send(t.Context(), c, "", newMessage("@room")), s.Send(t.Context(), c, "", newMessage("@room"))
	if err := send(t, c, "matrix://:token2@matrix.test?rooms=ops:x", newMessage("")); first == nil || second != nil || err != nil {
		t.Fatalf("errors %v, %v and %v; want only the first", first, second, err)
	}
	// The homeserver ignores the repeat for !b, because its transaction ID is the same.
	for _, room := range []string{"!b:x", "!a:x", "!b:x", "!c:x"} {
		if got, want := <-events, "rooms/"+room+"/send/m.room.message/id1"; got != want {
			t.Errorf("event %s, want %s", got, want)
		}
	}
}

func TestLoggerWritesToTheLog(t *testing.T) {
	var log strings.Builder
	err := send(t, &Client{Log: slog.New(slog.NewTextHandler(&log, nil))}, "logger://log", newMessage(""))
	if err != nil || !strings.Contains(log.String(), title) {
		t.Errorf("error %v, log %q", err, log.String())
	}
}

func TestRecipients(t *testing.T) {
	for url, want := range map[string][]string{
		"https://h.test": {""},
		"smtp://h.test?from=a@x&to=b+tag@x,c@x,c@x":        {"b+tag@x", "c@x"},
		"smtp://h.test?from=a@x&to=+15550100@sms.x, <b@x>": {"+15550100@sms.x", "b@x"},
		"matrix://:t@h.test?rooms=#a:x,#b:x&title=t":       {"#a:x", "#b:x"},
		"telegram://1:t@telegram?channels=@ops,-1":         {"@ops", "-1"},
		"signal://h.test/+1/+2/group.a/b/+3":               {"+2", "group.a/b", "+3"},
		"pushbullet://token/phone/a@x.test/#ops":           {"phone", "a@x.test", "#ops"},
		"matrix://:t@h.test?rooms=a:x,!b:x":                {"#a:x", "!b:x"},
	} {
		if diff := cmp.Diff(want, parse(t, url).Recipients); diff != "" {
			t.Errorf("%s (-want +got):\n%s", url, diff)
		}
	}
}

func TestInvalidURLsNameTheFix(t *testing.T) {
	for url, want := range map[string]string{
		"hunter2":                                          "must be a URL",
		"pigeon://hunter2@h.test":                          `unknown service "pigeon"; use one of alertmanager, bark`,
		"smtp://u:hunter2@h.test":                          "add the option from=",
		"smtp://h.test?from=a@x&to=b@x&useHTML=1":          "always plain text",
		"smtp://h.test?from=a@x&to=b@x&auth=kerberos":      "option auth must be one of",
		"smtp://h.test?from=a@x&to=b@x&starttls=sure":      "option starttls must be yes or no",
		"smtp://h.test?from=a@x&to=on call@x":              "option to must have the form",
		"smtp://h.test?from=a@x&to=b@x;c@x":                "separate addresses with commas",
		"smtp://h.test?from=Ann%20a@x&to=b@x":              "or be NAME <ADDRESS>",
		"pagerduty://pd.test/" + secret + "?severity=high": "option severity must be one of error, critical, warning, info",
		"pagerduty://pd.test/" + secret + "?action=page":   "option action must be one of",
		"opsgenie://og.test/hunter2?priority=high":         "option priority must be one of",
		"opsgenie://og.test/jsm/ops/integration/":          "/jsm/ops/integration/API_KEY",
		"discord://hunter2@1?usrname=a":                    `unknown option "usrname"`,
		"slack://hunter2@webhook":                          "the form is slack://",
		"telegram://1:hunter2@telegram":                    "chats=CHAT",
		"teams://hunter2.logic.azure.com/workflows/1":      "teams+https://",
		"alertmanager://h.test?$a-b=hunter2":               `label name "a-b"`,
	} {
		if _, err := Parse(url); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: error %v, want %q", url, err, want)
		}
	}
}

// FuzzParse checks that no URL panics.
func FuzzParse(f *testing.F) {
	for _, m := range mocks {
		f.Add(m.url)
	}
	f.Fuzz(func(t *testing.T, url string) {
		if s, err := Parse(url); err == nil && len(s.Recipients) == 0 {
			t.Error("no recipients")
		}
	})
}
