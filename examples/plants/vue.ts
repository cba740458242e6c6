// The template is in vue.html.

import { useLiveState, useTopic, useTopics } from 'banyan-live/vue'
import { createApp } from 'vue'

import * as garden from './garden'

createApp({
  setup: () => ({
    ...garden,
    state: useLiveState(garden.plants),
    all: useTopics(garden.plants),
    fern: useTopic(garden.plants, 'garden/fern'),
  }),
}).mount('main')
