// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/nicholas-fedor/shoutrrr/pkg/router"
	"github.com/nicholas-fedor/shoutrrr/pkg/types"
)

const sendTimeout = 30 * time.Second

// Message is one notification, in plain text.
type Message struct {
	Title, Body string
	// Fields are added to the JSON object that a webhook receives.
	Fields map[string]string
}

var (
	anyURL = regexp.MustCompile(`[a-zA-Z+]+://[^\s"]+`)
	// chatMarkup defuses mentions and disguised links, which chat services interpret even in plain messages.
	chatMarkup = strings.NewReplacer("@", "@\u200b", "<", "‹", "](", "] (")
	// titledServices accept a title. Others may reject the parameter, or switch to HTML for it.
	titledServices = []string{"generic", "smtp"}
)

// Send delivers m once. Its errors do not contain the target's URL or password.
func (t Target) Send(ctx context.Context, m Message) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- t.guard(func() error { return t.send(m) }) }() // shoutrrr takes no context, so a stuck call is abandoned
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("waiting for the target's response: %w", ctx.Err())
	}
}

func (t Target) send(m Message) error {
	name, u, err := t.serviceURL()
	if err != nil {
		return err
	}
	service, err := newService(name, u)
	if err != nil {
		return err
	}
	text, params := plainText(m.Title+"\n\n"+m.Body), types.Params{}
	if slices.Contains(titledServices, name) {
		params.SetTitle(strings.Join(strings.Fields(plainText(m.Title)), " "))
	} else {
		text = chatMarkup.Replace(text)
	}
	if name == "generic" {
		maps.Copy(params, m.Fields)
	}
	return service.Send(text, &params)
}

// serviceURL returns the shoutrrr service and URL of t. A bare http or https URL is a webhook that receives JSON.
func (t Target) serviceURL() (string, *url.URL, error) {
	u, err := url.Parse(t.URL)
	if err != nil || u.Scheme == "" || u.Host == "" {
		return "", nil, errors.New("must be a URL with a scheme, such as https, smtp or slack, and a host")
	}
	if u.Scheme == "http" || u.Scheme == "https" {
		query := u.Query()
		query.Set("template", "json")
		u.Scheme, u.RawQuery = "generic+"+u.Scheme, query.Encode()
	}
	name, _, _ := strings.Cut(u.Scheme, "+")
	return name, u, nil
}

// newService does what the router's Locate does, but keeps the reason why a URL is invalid.
func newService(name string, u *url.URL) (types.Service, error) {
	service, err := new(router.ServiceRouter).NewService(name)
	if err != nil {
		return nil, err
	}
	if custom, ok := service.(types.CustomURLService); ok && u.Scheme != name {
		if u, err = custom.GetConfigURLFromCustom(u); err != nil {
			return nil, err
		}
	}
	return service, service.Initialize(u, nil)
}

// checkURL validates the URL without contacting it.
func (t Target) checkURL() error {
	name, u, err := t.serviceURL()
	if err != nil {
		return err
	}
	for key := range u.Query() {
		if option := name + "/" + strings.ToLower(key); slices.Contains([]string{"smtp/usehtml", "telegram/parsemode", "discord/json"}, option) {
			return fmt.Errorf("remove the option %s: messages contain text from workloads and are always plain text", key)
		}
	}
	if name == "matrix" {
		return nil // initializing it logs in
	}
	return t.guard(func() error {
		_, err := newService(name, u)
		return err
	})
}

// guard calls into shoutrrr, which quotes URLs in its errors and indexes into malformed ones.
func (t Target) guard(call func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("malformed service URL: %v", r)
		}
		if err == nil {
			return
		}
		text := anyURL.ReplaceAllString(err.Error(), "<url>")
		if u, parseErr := url.Parse(t.URL); parseErr == nil {
			password, _ := u.User.Password()
			for _, secret := range append(strings.Split(u.Path, "/"), password, u.User.Username()) {
				if len(secret) >= 6 {
					text = strings.ReplaceAll(text, secret, "<redacted>")
				}
			}
		}
		err = errors.New(plainText(text))
	}()
	return call()
}

// plainText replaces invalid UTF-8 and control characters, except newlines and tabs.
func plainText(text string) string {
	return strings.Map(func(r rune) rune {
		if r != '\n' && r != '\t' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) {
			return unicode.ReplacementChar
		}
		return r
	}, strings.ReplaceAll(text, "\r\n", "\n"))
}
