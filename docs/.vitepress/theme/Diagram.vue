<!-- Draws a block of Mermaid in the colours of the theme. Until then, or if it has a mistake, its source is shown. -->
<script>
// Mermaid's prebuilt script is only copied, which spares each build the bundling of the whole library.
import mermaidUrl from '@mermaid-js/tiny/dist/mermaid.tiny.js?url'

let loading
let drawings = 0

function loadMermaid() {
  loading ??= new Promise((onload, onerror) => {
    document.head.append(Object.assign(document.createElement('script'), { src: mermaidUrl, onload, onerror }))
  })
  return loading.then(() => globalThis.mermaid)
}
</script>

<script setup>
import { useData } from 'vitepress'
import { onMounted, ref, watch } from 'vue'

const props = defineProps({ source: String })
const { isDark } = useData()
const svg = ref()

async function draw() {
  const mermaid = await loadMermaid()
  mermaid.initialize({
    startOnLoad: false,
    suppressErrorRendering: true,
    fontFamily: 'Inter, sans-serif',
    theme: isDark.value ? 'dark' : 'neutral',
  })
  svg.value = (await mermaid.render(`diagram-${drawings++}`, props.source)).svg
}

onMounted(draw)
watch([isDark, () => props.source], draw)
</script>

<template>
  <div v-if="svg" class="diagram" v-html="svg" />
  <pre v-else style="overflow-x: auto">{{ source }}</pre>
</template>
